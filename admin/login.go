package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/oidclogin"
	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
)

// OIDC holds the settings of a login at an OpenID Connect provider. Register [Config].ConsoleURL + "/auth/callback"
// there as the redirect URI.
//
// Admin servers share sessions if they have the same Issuer, ClientID, ClientSecret, GroupsClaim, ConsoleURL, BackupKey
// and mesh prefix. Changing one of these logs everybody out. Without a BackupKey, sessions also depend on a random key
// that the admin servers keep in NATS.
type OIDC struct {
	Issuer       string // such as https://id.example.com, exactly as the provider spells it; empty turns the login off
	ClientID     string
	ClientSecret string // at least 16 bytes, because it also protects the sessions

	Scopes      []string // requested besides openid; default profile, email, and groups if the provider grants it
	GroupsClaim string   // a claim's name, or a path such as realm_access.roles; default "groups"
	// SessionLifetime is how long a login lasts; default 8h, from 1m to 720h. The provider is not asked again, so a
	// person who leaves a group keeps its permissions this long.
	SessionLifetime time.Duration
}

const minClientSecret = 16

// prepareLogin applies the defaults of the company's login, and returns an error for each invalid setting.
func (cfg *Config) prepareLogin(proxies []*net.IPNet) (errs []error) {
	wrong := func(field, flag, format string, args ...any) {
		errs = append(errs, &mesh.FieldError{Field: setting.Name(field, flag), Reason: fmt.Sprintf(format, args...)})
	}
	o := &cfg.OIDC
	used := o.Issuer != "" || cfg.ProxyGroupsHeader != ""
	switch {
	case used && len(cfg.Groups) == 0:
		wrong("groups", "admin-groups", "is missing: without it nobody can log in")
	case !used && len(cfg.Groups) > 0:
		wrong("groups", "admin-groups", "needs %s", setting.Name("OIDC or ProxyGroupsHeader", "--admin-oidc-issuer or --admin-proxy-groups-header"))
	case used && (cfg.Login != nil || cfg.Anonymous):
		wrong("groups", "admin-groups", "cannot be combined with Login or Anonymous")
	}
	for _, group := range slices.Sorted(maps.Keys(cfg.Groups)) {
		known, _ := permissions() // New reports a broken specification
		if group == "" || len(cfg.Groups[group]) == 0 {
			wrong("groups", "admin-groups", "needs a name and a permission for each group")
		} else if err := access.CheckNames(cfg.Groups[group], known); err != nil {
			wrong("groups", "admin-groups", "has a mistake for the group %.80q: %v", group, err)
		}
	}
	if cfg.ProxyGroupsHeader != "" && (cfg.ProxyUserHeader == "" || len(cfg.TrustedProxies) == 0) {
		wrong("proxyGroupsHeader", "admin-proxy-groups-header", "needs %s",
			setting.Name("ProxyUserHeader and TrustedProxies", "--admin-proxy-user-header and --admin-trusted-proxies"))
	}
	// Splitting at both would let a group named "x|sre" pass for sre.
	if strings.EqualFold(cfg.ProxyGroupsHeader, "X-authentik-groups") {
		cfg.ProxyGroupsSeparator = cmp.Or(cfg.ProxyGroupsSeparator, "|")
	}
	cfg.ProxyGroupsSeparator = cmp.Or(cfg.ProxyGroupsSeparator, ",")
	for _, network := range proxies {
		if bits, _ := network.Mask.Size(); bits == 0 && cfg.ProxyGroupsHeader != "" {
			wrong("trustedProxies", "admin-trusted-proxies", "has %s, so anybody could claim any group: list only the proxy", network)
		}
	}
	if o.Issuer == "" {
		if o.ClientID != "" || o.ClientSecret != "" {
			wrong("oidc.issuer", "admin-oidc-issuer", "is missing, although a client id or secret is set")
		}
		return errs
	}
	o.GroupsClaim = cmp.Or(o.GroupsClaim, "groups")
	o.SessionLifetime = cmp.Or(o.SessionLifetime, 8*time.Hour)
	if !validIssuer(o.Issuer) {
		wrong("oidc.issuer", "admin-oidc-issuer", "must look like https://id.example.com; http is allowed only on loopback")
	}
	if o.ClientID == "" {
		wrong("oidc.clientID", "admin-oidc-client-id", "is missing")
	}
	if len(o.ClientSecret) < minClientSecret {
		wrong("oidc.clientSecret", "admin-oidc-client-secret", "must have at least %d bytes, because it also protects the sessions", minClientSecret)
	}
	if o.SessionLifetime < time.Minute || o.SessionLifetime > 720*time.Hour {
		wrong("oidc.sessionLifetime", "admin-oidc-session-lifetime", "must be between 1m and 720h, not %s", o.SessionLifetime)
	}
	if cfg.ConsoleURL == "" {
		wrong("consoleURL", "console-url", "is missing: the login provider sends people back to this address")
	}
	return errs
}

func validIssuer(issuer string) bool {
	u, err := url.Parse(issuer)
	if err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" {
		return false
	}
	return u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback())
}

// oidcLogin returns nil if no provider is configured.
func (cfg *Config) oidcLogin(groups access.Groups, meshKey func(context.Context) []byte) (*oidclogin.Login, error) {
	o := cfg.OIDC
	if o.Issuer == "" {
		return nil, nil
	}
	return oidclogin.New(oidclogin.Config{
		Issuer: o.Issuer, ClientID: o.ClientID, ClientSecret: o.ClientSecret, Scopes: o.Scopes, GroupsClaim: o.GroupsClaim,
		Lifetime: o.SessionLifetime, Groups: groups, ConsoleURL: cfg.ConsoleURL, BackupKey: cfg.BackupKey, MeshKey: meshKey,
		Prefix: cfg.Mesh.Names.Prefix(), Mesh: cfg.Mesh, Logger: cfg.Logger,
	})
}
