package oidclogin

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/sync/singleflight"

	"jetmesh/internal/retry"
	"jetmesh/internal/text/clip"
)

const (
	checkInterval  = time.Minute
	requestTimeout = 10 * time.Second
)

// A provider reads the provider's discovery document, and remembers whether that worked.
type provider struct {
	cfg    Config
	client *http.Client
	flight singleflight.Group // callers need no token, so they share one request

	mu  sync.Mutex
	err error
}

// A discovery holds the provider's current endpoints.
type discovery struct {
	*oidc.Provider
	oauth          *oauth2.Config
	addGroupsScope bool // no scopes were chosen, and the provider offers groups
}

func newProvider(cfg Config) *provider {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true} // logins are rare
	return &provider{cfg: cfg, client: &http.Client{Transport: transport, Timeout: requestTimeout}}
}

// discover asks the provider each time, so that a person is not sent to a provider that is down.
func (p *provider) discover(ctx context.Context) (*discovery, error) {
	d, err, _ := p.flight.Do("", func() (any, error) {
		d, err := p.read(ctx)
		if !errors.Is(ctx.Err(), context.Canceled) {
			p.record(err)
		}
		return d, err
	})
	return d.(*discovery), err
}

func (p *provider) read(ctx context.Context) (*discovery, error) {
	found, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.cfg.Issuer)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.cfg.Issuer, p.safe(err))
	}
	scopes, addGroups := p.cfg.Scopes, false
	if len(scopes) == 0 {
		// Some providers send groups only for this scope, and others refuse a scope that they do not know.
		var offered struct {
			Scopes []string `json:"scopes_supported"`
		}
		scopes = []string{"profile", "email"}
		addGroups = found.Claims(&offered) == nil && slices.Contains(offered.Scopes, "groups")
	}
	if !slices.Contains(scopes, oidc.ScopeOpenID) {
		scopes = append([]string{oidc.ScopeOpenID}, scopes...)
	}
	return &discovery{found, &oauth2.Config{
		ClientID: p.cfg.ClientID, ClientSecret: p.cfg.ClientSecret, Endpoint: found.Endpoint(),
		RedirectURL: p.cfg.ConsoleURL + CallbackPath, Scopes: scopes,
	}, addGroups}, nil
}

// record logs when the provider starts or stops failing.
func (p *provider) record(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err != nil && p.err == nil:
		p.cfg.Logger.Warn().Err(err).Str("issuer", p.cfg.Issuer).Msg("the login provider is unavailable; sessions and tokens still work")
	case err == nil && p.err != nil:
		p.cfg.Logger.Info().Str("issuer", p.cfg.Issuer).Msg("the login provider is available again")
	}
	p.err = err
}

func (p *provider) lastError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

func (p *provider) watch(ctx context.Context) {
	for range retry.NowAndEvery(ctx, checkInterval) {
		_, _ = p.discover(ctx) // discover records the error
	}
}

// safe shortens an error and removes the client secret and the given secrets, because errors quote the provider's
// response, which may quote the request.
func (p *provider) safe(err error, secrets ...string) error {
	escaped := url.QueryEscape(p.cfg.ClientSecret)
	basic := base64.StdEncoding.EncodeToString([]byte(url.QueryEscape(p.cfg.ClientID) + ":" + escaped))
	text := strings.NewReplacer(p.cfg.ClientSecret, "xxxxx", escaped, "xxxxx", basic, "xxxxx").Replace(err.Error())
	for _, secret := range secrets {
		if secret != "" {
			text = strings.NewReplacer(secret, "xxxxx", url.QueryEscape(secret), "xxxxx").Replace(text)
		}
	}
	return errors.New(clip.Text(text, 500))
}
