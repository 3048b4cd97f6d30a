package serve

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
)

// loginSettings holds the flags of the company's login. jetmesh dev lacks them, because it needs no login.
type loginSettings struct {
	oidc         admin.OIDC
	secretFile   string
	groups       []string
	groupsHeader string
	separator    string
}

func (l *loginSettings) register(flags *pflag.FlagSet) {
	flags.StringVar(&l.oidc.Issuer, "admin-oidc-issuer", "", "URL of the OpenID Connect provider at which people log in to the console; needs --console-url and --admin-groups (default: none)")
	flags.StringVar(&l.oidc.ClientID, "admin-oidc-client-id", "", "client id that the provider gave the console")
	flags.StringVar(&l.oidc.ClientSecret, "admin-oidc-client-secret", "", "client secret; prefer its file or JETMESH_ADMIN_OIDC_CLIENT_SECRET, since other users can see command lines")
	flags.StringVar(&l.secretFile, "admin-oidc-client-secret-file", "", "file that holds the client secret")
	flags.StringSliceVar(&l.oidc.Scopes, "admin-oidc-scopes", nil, "scopes to request besides openid (default: profile, email, and groups if the provider grants it)")
	flags.StringVar(&l.oidc.GroupsClaim, "admin-oidc-groups-claim", "", "claim that lists a person's groups, or a path such as realm_access.roles (default groups)")
	flags.DurationVar(&l.oidc.SessionLifetime, "admin-oidc-session-lifetime", 0, "how long a login lasts; a person who leaves a group keeps its permissions this long (default 8h)")
	flags.StringSliceVar(&l.groups, "admin-groups", nil, "permissions of groups, such as sre=operator,mail-team=operator@mail: viewer, operator, admin or one permission, with @ for one subscriber; a group may repeat (default: none)")
	flags.StringVar(&l.groupsHeader, "admin-proxy-groups-header", "", "header in which a trusted proxy lists the user's groups, such as X-Forwarded-Groups; the user then needs no token (default: none)")
	flags.StringVar(&l.separator, "admin-proxy-groups-separator", "", "character between the groups in that header (default: a comma, or a vertical bar for X-authentik-groups)")
}

// apply adds the login to a configuration, and reads the secret's file.
func (l *loginSettings) apply(cfg *admin.Config) error {
	cfg.OIDC = l.oidc
	cfg.ProxyGroupsHeader = l.groupsHeader
	cfg.Groups = map[string][]string{}
	cfg.ProxyGroupsSeparator = l.separator
	for _, pair := range l.groups {
		i := strings.LastIndex(pair, "=") // a directory's names contain =
		if i < 0 {
			return settings.NewUsageError(fmt.Errorf("--admin-groups must look like sre=operator,dev=viewer, not %q", settings.Shorten(pair)))
		}
		group := strings.TrimSpace(pair[:i])
		cfg.Groups[group] = append(cfg.Groups[group], strings.TrimSpace(pair[i+1:]))
	}
	if l.secretFile == "" {
		return nil
	}
	if l.oidc.ClientSecret != "" {
		return settings.NewUsageError(errors.New("--admin-oidc-client-secret and --admin-oidc-client-secret-file are both set: give only one"))
	}
	secret, err := input.ReadSecret(l.secretFile, input.Token)
	if err != nil {
		return settings.NewUsageError(fmt.Errorf("--admin-oidc-client-secret-file: %w", err))
	}
	cfg.OIDC.ClientSecret = secret
	return nil
}
