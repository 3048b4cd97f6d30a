package settings

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"jetmesh/mesh"
)

// roleKey holds the credentials that one role of `jetmesh serve` uses instead of --nats-nkey or --nats-creds.
type roleKey struct{ flagPrefix, nkey, creds, inbox string }

func (k *roleKey) isSet() bool { return k != nil && k.nkey+k.creds != "" }

// RegisterRoleKeys adds the key flags of each role. roles maps the prefix of the flags to the NATS role.
// Several commands may register the same role: their flags then set the same key.
func (n *NATSSettings) RegisterRoleKeys(flags *pflag.FlagSet, roles map[string]mesh.Role) {
	if n.roles == nil {
		n.roles = map[mesh.Role]*roleKey{}
	}
	for name, role := range roles {
		k := cmp.Or(n.roles[role], &roleKey{flagPrefix: name + "-"})
		n.roles[role] = k
		flags.StringVar(&k.nkey, name+"-nats-nkey", "", "NKEY seed file for the role "+name)
		flags.StringVar(&k.creds, name+"-nats-creds", "", "credentials file for the role "+name)
		flags.StringVar(&k.inbox, name+"-nats-inbox", "", "inbox prefix for the role's NKEY or credentials (default _INBOX_"+string(role)+")")
	}
}

// HasRoleKey reports whether the role was given its own NKEY or credentials.
func (n *NATSSettings) HasRoleKey(role mesh.Role) bool { return n.roles[role].isSet() }

func (n *NATSSettings) checkRoles() error {
	for _, k := range n.roles {
		switch {
		case k.nkey != "" && k.creds != "":
			return fmt.Errorf("give --%snats-nkey or --%[1]snats-creds, not both", k.flagPrefix)
		case k.isSet() && n.Keys != "":
			return fmt.Errorf("--nats-keys holds a key for each role: leave out --%snats-nkey and --%[1]snats-creds", k.flagPrefix)
		}
	}
	return nil
}

// ForRole returns a copy of the settings with the role's NATS credentials. A non-empty url replaces the NATS URL and
// the shared credentials.
func (s *Settings) ForRole(role mesh.Role, url string) *Settings {
	own := *s
	n := &own.NATS
	if url != "" {
		own.NATSURL = url
		own.operatorURL = ""
		n.nkey = ""
		n.Creds = ""
		n.inbox = ""
	}
	names, err := mesh.NewNames(s.Prefix)
	if err != nil {
		return &own // Complete has already reported the invalid prefix
	}
	n.user = names.User(role)
	if k := n.roles[role]; k != nil {
		if k.isSet() {
			n.flagPrefix = k.flagPrefix
			n.nkey = k.nkey
			n.Creds = k.creds
			n.inbox = names.InboxPrefix(role)
		}
		n.inbox = cmp.Or(k.inbox, n.inbox)
	}
	return &own
}

// MayBeRelayUser reports whether the NATS user is, or may be, the relay user, which lacks the handlers' permissions.
func (s *Settings) MayBeRelayUser() bool {
	if s.NATS.Keys != "" {
		return false // the keys folder has a key for each role
	}
	if n := s.NATS; n.nkey != "" || n.Creds != "" || n.cert != "" || n.inbox != "" {
		return true
	}
	first, _, _ := strings.Cut(s.NATSURL, ",")
	u, err := url.Parse(strings.TrimSpace(first))
	if err != nil || u.User == nil {
		return false
	}
	name := u.User.Username()
	return name == string(mesh.RoleRelay) || strings.HasSuffix(name, "-"+string(mesh.RoleRelay))
}
