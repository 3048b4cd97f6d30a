package admin

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"jetmesh/admin/notify"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// Config holds the settings of an [Admin]. Zero values mean the documented defaults.
type Config struct {
	DB     *pgxpool.Pool
	Schema outbox.Schema // default "mesh"
	Mesh   *mesh.Mesh    // connected as the NATS user admin

	// OutboxTimeout is how long each outbox has for its part of an answer about all of them; default 2s, and less than
	// RequestTimeout.
	OutboxTimeout time.Duration
	// OutboxName is the name by which people choose this outbox, at any admin server of the mesh: up to 63 letters,
	// digits, dots, dashes and underscores. Default: the database's name. Give all servers of an outbox the same.
	OutboxName string

	// Hosts lists the host names that the API accepts, besides localhost and IP addresses. Other names are refused,
	// which protects against DNS rebinding.
	Hosts []string
	// Anonymous turns authentication off, so every caller may do everything. [Admin.Serve] allows it only on a loopback
	// address, and [Admin.Handler] refuses it.
	Anonymous bool

	// Login names the user of a request to [Admin.Handler] or [Admin.FiberHandler], from your own session. It returns
	// nil if nobody is logged in. An error is logged, and the request gets 500. Login is called for each API request
	// without a token, concurrently, and the request's body is already read. In a Fiber app, the request's context has
	// the values of Locals and UserContext until Login returns. The console then shows no token form.
	Login func(*http.Request) (*User, error)
	// LoginURL and LogoutURL are your login's pages, which the console links to. LoginURL may contain {next}, the path
	// to return to, as in "/login?next={next}". Without LogoutURL the console shows no "Log out".
	LoginURL, LogoutURL string

	// OIDC lets people log in at your company's OpenID Connect provider. It needs ConsoleURL and Groups.
	OIDC OIDC
	// Groups gives permissions to the groups that OIDC or ProxyGroupsHeader names: the sets "viewer", "operator" and
	// "admin", or names from [Permissions]. A person has the permissions of all their groups, and is refused without any.
	// "operator@mail" limits a set or a permission to one subscriber.
	Groups map[string][]string

	RequestTimeout time.Duration // time allowed for handling a request; default 10s, at most 25s
	MaxInFlight    int           // limit on concurrent requests; default 64. Further requests get 429
	MaxConns       int           // limit on concurrent connections; default 256

	Notify   notify.Config        // notification settings; New fills in the servers, views and Logger
	Webhooks webhook.ClientConfig // limits the addresses that a webhook ping may reach

	// ConsoleURL is this server's public address, such as https://mesh.example.com, with the prefix of
	// [Admin.Handler] if any. Notifications and the consoles of other databases link to it. TraceURL and RunbookURL are
	// URL templates for the console's links. TraceURL may contain {traceId}; RunbookURL may contain {consumer} and
	// {eventType}.
	ConsoleURL, TraceURL, RunbookURL string
	// Environment names this installation in the console's header, such as "production". At most 32 characters.
	Environment string
	// HiddenFields names the JSON fields whose values are hidden in all payloads. The admin servers of other
	// outboxes hide them in this outbox's events too.
	HiddenFields []string
	// ProxyUserHeader is the header that names the user for the audit log, in requests from TrustedProxies. Such requests still need a
	// token, unless ProxyGroupsHeader is set.
	ProxyUserHeader string
	TrustedProxies  []string // networks such as 10.0.0.0/8
	// ProxyGroupsHeader is the header that lists the user's groups, in requests from TrustedProxies.
	// The user then needs no token. The proxy must remove both headers from its clients' requests.
	ProxyGroupsHeader string
	// ProxyGroupsSeparator separates those groups. Default: "|" for the header X-authentik-groups, otherwise ",".
	ProxyGroupsSeparator string

	// CommandRetention is how long a compensation command is kept after an operator has skipped it or marked it as
	// succeeded; default 30 days. Use the same value for executors.
	CommandRetention time.Duration

	// BackupKey encrypts the secrets of rules and webhook endpoints in their Postgres copy: 32 random bytes in base64.
	// Without a key, the API refuses new secrets, and so any new endpoint.
	BackupKey string

	Gatherer prometheus.Gatherer // source of GET /metrics; default: this API's metrics and the program's version
	NotReady func() []string     // returns further reasons for which GET /readyz answers 503; may be nil
	Logger   zerolog.Logger
	Slog     *slog.Logger // receives the log in place of Logger; set only one
}

// prepare applies defaults, parses TrustedProxies, and returns an error for each invalid setting.
func (cfg *Config) prepare() (proxies []*net.IPNet, errs []error) {
	wrong := func(field, format string, args ...any) {
		errs = append(errs, &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)})
	}
	if cfg.DB == nil {
		wrong("db", "is missing")
	}
	log, err := check.Logger(cfg.Logger, cfg.Slog)
	if err != nil {
		errs = append(errs, err)
	}
	if cfg.Mesh == nil {
		wrong("mesh", "is missing")
	} else {
		cfg.Logger = logging.Or(log, *cfg.Mesh.Logger())
		cfg.Slog = nil
	}
	cfg.Schema = cmp.Or(cfg.Schema, outbox.DefaultSchema)
	cfg.RequestTimeout = cmp.Or(cfg.RequestTimeout, 10*time.Second)
	cfg.MaxInFlight = cmp.Or(cfg.MaxInFlight, 64)
	cfg.MaxConns = cmp.Or(cfg.MaxConns, 256)
	if cfg.RequestTimeout < 0 || cfg.RequestTimeout > 25*time.Second {
		wrong("requestTimeout", "must be positive and at most 25s, not %s", cfg.RequestTimeout)
	}
	if cfg.MaxInFlight < 0 || cfg.MaxConns < 0 {
		wrong("maxInFlight, maxConns", "must be positive")
	}
	if cfg.OutboxTimeout < 0 || cfg.OutboxTimeout >= cfg.RequestTimeout && cfg.RequestTimeout > 0 {
		wrong("outboxTimeout", "must be positive and less than %s, the time of a request, not %s", cfg.RequestTimeout, cfg.OutboxTimeout)
	}
	if cfg.OutboxName != "" && !outboxname.Pattern.MatchString(cfg.OutboxName) {
		wrong("outboxName", "must be up to 63 letters, digits, dots, dashes and underscores, such as shop, not %.80q", cfg.OutboxName)
	}
	for _, host := range cfg.Hosts {
		if host == "" || strings.ContainsAny(host, ":/ *") {
			wrong("hosts", "%.80q must be a host's name, without a port", host)
		}
	}
	if r := cfg.CommandRetention; r != 0 && (r < time.Minute || r > 100*365*24*time.Hour) {
		wrong("commandRetention", "must be between 1m and 100 years, not %s", r)
	}
	for _, text := range cfg.TrustedProxies {
		_, network, err := net.ParseCIDR(text)
		if err != nil {
			wrong("trustedProxies", "%.80q must be a network such as 10.0.0.0/8", text)
			continue
		}
		proxies = append(proxies, network)
	}
	if (cfg.ProxyUserHeader == "") != (len(proxies) == 0) && len(cfg.TrustedProxies) == len(proxies) {
		wrong("proxyUserHeader, trustedProxies", "go together: give both or neither")
	}
	if u, err := url.Parse(cfg.ConsoleURL); cfg.ConsoleURL != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		wrong("consoleURL", "must look like https://mesh.example.com")
	}
	for _, link := range [][2]string{{"loginURL", cfg.LoginURL}, {"logoutURL", cfg.LogoutURL}} {
		switch u, err := url.Parse(link[1]); {
		case link[1] == "":
		case cfg.Login == nil:
			wrong(link[0], "needs Login")
		case err != nil || !strings.HasPrefix(link[1], "/") && u.Scheme != "http" && u.Scheme != "https":
			wrong(link[0], "must look like /account or https://example.com/account")
		}
	}
	if utf8.RuneCountInString(cfg.Environment) > 32 {
		wrong("consoleEnvironment", "must have at most 32 characters")
	}
	cfg.ConsoleURL = strings.TrimSuffix(cfg.ConsoleURL, "/")
	return proxies, append(errs, cfg.prepareLogin(proxies)...)
}
