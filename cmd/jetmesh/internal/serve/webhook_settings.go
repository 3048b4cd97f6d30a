package serve

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// WebhookSettings holds the flags for sending events and notifications by HTTP.
type WebhookSettings struct {
	Config                          webhook.Config
	secret                          string
	enabled                         bool
	signing, blockPrivate, httpOnly bool
	endpointsFile                   string
	deniedNetworks, nat64Prefixes   []string
}

// Register adds the --webhook flags.
func (w *WebhookSettings) Register(flags *pflag.FlagSet) {
	w.Config.Metrics = webhook.NewMetrics()
	e := &w.Config.Endpoint
	flags.BoolVar(&w.enabled, "webhook-enabled", false, "deliver the events of --webhook-consumer by HTTP with these settings; endpoints from jetmesh webhooks do not need them")
	flags.StringVar(&w.Config.Consumer, "webhook-consumer", "webhook", "subscriber whose events go to the configured endpoints")
	flags.StringVar(&e.URL, "webhook-endpoint", "", "URL of the default endpoint (default: none)")
	flags.StringVar(&w.secret, "webhook-secret", "", "signing secret; prefer JETMESH_WEBHOOK_SECRET, since other users can see command lines")
	flags.BoolVar(&w.signing, "webhook-signing-enabled", true, "sign requests")
	flags.StringVar(&e.Scheme, "webhook-scheme", webhook.SchemeMesh, "signature scheme: sha256, standard (Standard Webhooks) or both")
	flags.StringVar(&e.Method, "webhook-method", "POST", "method of requests")
	flags.StringVar(&e.ContentType, "webhook-content-type", "", "content type of requests (default: the event's, application/json)")
	flags.IntVar(&e.SuccessMin, "webhook-success-status-min", 200, "lowest HTTP status that counts as success")
	flags.IntVar(&e.SuccessMax, "webhook-success-status-max", 299, "highest HTTP status that counts as success")
	flags.DurationVar(&e.ConnectTimeout, "webhook-connect-timeout", 5*time.Second, "connect timeout")
	flags.DurationVar(&e.RequestTimeout, "webhook-request-timeout", 15*time.Second, "request timeout, up to the end of the response")
	flags.StringVar(&w.endpointsFile, "webhook-endpoints-file", "", "YAML file of additional endpoints, keyed by event type or by the key that an event names")
	flags.BoolVar(&w.Config.RefuseOverrides, "webhook-refuse-overrides", false, "turn off the event headers webhook.endpoint, webhook.secret and webhook.signing-enabled")
	flags.BoolVar(&w.blockPrivate, "webhook-ssrf-block-private-networks", true, "send webhooks and notifications to public addresses only")
	flags.StringSliceVar(&w.Config.Client.AllowedHosts, "webhook-ssrf-allowed-hosts", nil, "hosts that may be reached though their addresses are not public (default: none)")
	flags.StringSliceVar(&w.deniedNetworks, "webhook-ssrf-denied-networks", nil, "networks that are refused though they are public, such as 198.51.100.0/24: your own (default: none)")
	flags.StringSliceVar(&w.nat64Prefixes, "webhook-ssrf-nat64-prefixes", nil, "prefixes of NAT64 gateways, beside 64:ff9b::/96 and the one that DNS64 reveals (default: none)")
	flags.BoolVar(&w.httpOnly, "webhook-ssrf-restrict-to-http-schemes", true, "refuse URL schemes other than http and https; cannot be turned off")
	flags.StringVar(&w.Config.Client.Proxy, "webhook-proxy-url", "", "egress proxy for all requests (default: none; HTTP_PROXY is ignored)")
}

// load builds the webhook configuration from the flags and the endpoints file, and validates it.
func (w *WebhookSettings) load(log zerolog.Logger) (webhook.Config, error) {
	cfg := w.Config
	cfg.Client = w.ClientConfig()
	if !w.httpOnly {
		return cfg, settings.NewUsageError(errors.New("--webhook-ssrf-restrict-to-http-schemes cannot be turned off: webhooks support only http and https"))
	}
	cfg.Endpoint.Signing = &w.signing
	cfg.Endpoint.BlockPrivateNetworks = &w.blockPrivate
	if w.secret != "" {
		cfg.Endpoint.Secrets = []webhook.Secret{{Value: w.secret}}
	}
	if w.endpointsFile != "" {
		var err error
		if cfg.Endpoints, err = readEndpoints(w.endpointsFile); err != nil {
			return cfg, settings.NewUsageError(fmt.Errorf("--webhook-endpoints-file: %w", err))
		}
		warnOfVariables(log, cfg.Endpoints)
	}
	if err := cfg.Validate(); err != nil {
		return cfg, settings.NewUsageError(fmt.Errorf("webhook settings: %w", err))
	}
	return cfg, nil
}

// ClientConfig returns the HTTP client's settings, which restrict the addresses that notifications and operators'
// endpoints may reach.
func (w *WebhookSettings) ClientConfig() webhook.ClientConfig {
	cfg := w.Config.Client
	cfg.AllowPrivateNetworks = !w.blockPrivate
	cfg.ConnectTimeout = w.Config.Endpoint.ConnectTimeout
	for _, text := range w.deniedNetworks {
		network, _ := netip.ParsePrefix(strings.TrimSpace(text)) // validation reports an invalid prefix
		cfg.DeniedNetworks = append(cfg.DeniedNetworks, network)
	}
	for _, text := range w.nat64Prefixes {
		prefix, _ := netip.ParsePrefix(strings.TrimSpace(text))
		cfg.NAT64Prefixes = append(cfg.NAT64Prefixes, prefix)
	}
	return cfg
}

// Client returns the HTTP client for notifications.
func (w *WebhookSettings) Client() (*webhook.Client, error) {
	client, err := webhook.NewClient(w.ClientConfig())
	if err != nil {
		return nil, settings.NewUsageError(fmt.Errorf("webhook settings: %w", err))
	}
	return client, nil
}

// An endpointEntry is one endpoint in the endpoints file. Its keys follow the flag names, without the prefix
// "webhook-".
type endpointEntry struct {
	Enabled *bool   `yaml:"enabled"`
	URL     string  `yaml:"endpoint"`
	Secret  *string `yaml:"secret"`
	Secrets []struct {
		Value    string    `yaml:"value"`
		NotAfter time.Time `yaml:"not-after"`
	} `yaml:"secrets"`
	Signing        *bool             `yaml:"signing-enabled"`
	Scheme         string            `yaml:"scheme"`
	Method         string            `yaml:"method"`
	ContentType    string            `yaml:"content-type"`
	Headers        map[string]string `yaml:"headers"`
	SuccessMin     int               `yaml:"success-status-min"`
	SuccessMax     int               `yaml:"success-status-max"`
	RetryClient    *bool             `yaml:"retry-client-errors"`
	ConnectTimeout time.Duration     `yaml:"connect-timeout"`
	RequestTimeout time.Duration     `yaml:"request-timeout"`
	Block          *bool             `yaml:"ssrf.block-private-networks"`
	AllowedHosts   []string          `yaml:"ssrf.allowed-hosts"`
	Concurrency    int               `yaml:"concurrency"`
	Rate           float64           `yaml:"rate"`
	DisableAfter   time.Duration     `yaml:"disable-after"`
}

// readEndpoints parses the endpoints file. Errors never quote the file, because it holds secrets.
func readEndpoints(path string) (map[string]webhook.Endpoint, error) {
	entries, err := input.DecodeYAML[endpointEntry](path, input.Settings)
	if err != nil {
		return nil, err
	}
	endpoints := map[string]webhook.Endpoint{}
	var errs []error
	for key, e := range entries {
		to := webhook.Endpoint{
			URL: e.URL, Enabled: e.Enabled, Signing: e.Signing, Scheme: e.Scheme, Method: e.Method, ContentType: e.ContentType, Headers: e.Headers,
			SuccessMin: e.SuccessMin, SuccessMax: e.SuccessMax, RetryClientErrors: e.RetryClient, ConnectTimeout: e.ConnectTimeout, RequestTimeout: e.RequestTimeout,
			BlockPrivateNetworks: e.Block, AllowedHosts: e.AllowedHosts, Concurrency: e.Concurrency, Rate: e.Rate, DisableAfter: e.DisableAfter,
		}
		if e.Secret != nil && strings.TrimSpace(*e.Secret) != "" {
			to.Secrets = []webhook.Secret{{Value: *e.Secret}}
		}
		for _, s := range e.Secrets {
			to.Secrets = append(to.Secrets, webhook.Secret{Value: s.Value, NotAfter: s.NotAfter})
		}
		// Such an endpoint would inherit the default endpoint's secret.
		if (e.Secret != nil || e.Secrets != nil) && len(to.Secrets) == 0 && (e.Signing == nil || *e.Signing) && (e.Enabled == nil || *e.Enabled) {
			errs = append(errs, &mesh.FieldError{
				Field: "endpoints." + key + ".secret", Reason: "is empty: give one, in quotes if it begins with #, or delete the line to use the default endpoint's",
			})
		}
		if e.URL == "" {
			errs = append(errs, &mesh.FieldError{Field: "endpoints." + key + ".endpoint", Reason: "is missing"})
		}
		endpoints[key] = to
	}
	return endpoints, errors.Join(errs...)
}

// warnOfVariables checks the texts of the endpoints file.
func warnOfVariables(log zerolog.Logger, endpoints map[string]webhook.Endpoint) {
	for key, e := range endpoints {
		origin := "--webhook-endpoints-file: " + key + "."
		settings.WarnOfVariable(log, origin+"endpoint", e.URL)
		for _, secret := range e.Secrets {
			settings.WarnOfVariable(log, origin+"secret", secret.Value)
		}
		for name, value := range e.Headers {
			settings.WarnOfVariable(log, origin+"headers."+name, value)
		}
		for _, host := range e.AllowedHosts {
			settings.WarnOfVariable(log, origin+"ssrf.allowed-hosts", host)
		}
	}
}
