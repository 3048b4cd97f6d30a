package oidclogin

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/internal/access"
	"jetmesh/mesh"
)

// The login's routes, below the console's root.
const (
	BeginPath    = "/auth/login"
	CallbackPath = "/auth/callback"
)

// Config holds checked settings, with defaults applied. Package admin documents them.
type Config struct {
	Issuer, ClientID, ClientSecret string
	Scopes                         []string
	GroupsClaim                    string
	Lifetime                       time.Duration

	Groups     access.Groups
	ConsoleURL string // without a final slash
	BackupKey  string
	MeshKey    func(context.Context) []byte // takes the place of a missing BackupKey; returns nil while it is unknown
	Prefix     string                       // of the mesh; another mesh would not learn of logouts, so it must not accept the sessions
	Mesh       *mesh.Mesh
	Logger     zerolog.Logger
}

// A Login is one client of one provider. Its methods are safe for concurrent use.
type Login struct {
	cfg      Config
	console  *url.URL
	provider *provider
	logouts  *logouts
	now      func() time.Time
}

// New creates a Login. It does not contact the provider.
func New(cfg Config) (*Login, error) {
	console, err := url.Parse(cfg.ConsoleURL)
	if err != nil {
		return nil, err
	}
	return &Login{cfg: cfg, console: console, provider: newProvider(cfg), logouts: newLogouts(cfg), now: time.Now}, nil
}

// URL returns the address that begins a login. It has the console's public host, where the provider returns to, because
// the attempt's cookie must be set there.
func (l *Login) URL() string { return l.cfg.ConsoleURL + BeginPath }

// Run checks the provider and shares logouts with other servers, until ctx ends.
func (l *Login) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { l.provider.watch(ctx) })
	wg.Go(func() { l.logouts.follow(ctx) })
	wg.Go(func() { l.logouts.retry(ctx) })
	wg.Wait()
	return nil
}

// ProviderError returns why the provider failed its latest check, or nil.
func (l *Login) ProviderError() error { return l.provider.lastError() }

// cookie returns a cookie for the console's path, or removes it if value is empty. It is SameSite=Lax, because the
// browser returns from the provider's site.
func (l *Login) cookie(name, value string, lifetime time.Duration) *http.Cookie {
	c := &http.Cookie{
		Name: name, Value: value, Path: l.console.EscapedPath() + "/", MaxAge: int(lifetime.Seconds()),
		HttpOnly: true, Secure: l.console.Scheme == "https", SameSite: http.SameSiteLaxMode,
	}
	if value == "" {
		c.MaxAge = -1
	}
	return c
}

// maxNext bounds the return address, which must fit into a cookie.
const maxNext = 2000

// page returns the address of a page of the console. next is the page's path and query, relative to the console's
// root. If next could lead elsewhere, page returns the overview.
func (l *Login) page(next string) string {
	path, _, _ := strings.Cut(next, "?")
	decoded, err := url.PathUnescape(path)
	if err != nil || len(next) > maxNext || strings.ContainsFunc(next, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }) ||
		strings.ContainsAny(path, `\:`) || strings.HasPrefix(decoded, "/") || strings.Contains(decoded, "..") ||
		strings.HasPrefix(decoded, "auth/") || strings.HasPrefix(decoded, "api/") {
		next = ""
	}
	return l.cfg.ConsoleURL + "/" + next
}
