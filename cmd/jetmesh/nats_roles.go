package main

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"jetmesh/mesh"
)

// roleKey is the key with which one role of serve connects, in place of --nats-nkey or --nats-creds.
type roleKey struct{ flags, nkey, creds, inbox string }

func (k *roleKey) given() bool { return k != nil && k.nkey+k.creds != "" }

// registerRoleKeys adds the key flags of each role. roles maps the prefix of the flags to the NATS role.
func (n *natsSettings) registerRoleKeys(flags *pflag.FlagSet, roles map[string]mesh.Role) {
	n.roles = map[mesh.Role]*roleKey{}
	for name, role := range roles {
		k := &roleKey{flags: name + "-"}
		n.roles[role] = k
		flags.StringVar(&k.nkey, name+"-nats-nkey", "", "NKEY seed file for the role "+name)
		flags.StringVar(&k.creds, name+"-nats-creds", "", "credentials file for the role "+name)
		flags.StringVar(&k.inbox, name+"-nats-inbox", "", "inbox prefix for the role's NKEY or credentials (default _INBOX_"+string(role)+")")
	}
}

// hasRoleKey reports whether the role was given its own NKEY or credentials.
func (n *natsSettings) hasRoleKey(role mesh.Role) bool { return n.roles[role].given() }

func (n *natsSettings) checkRoles() error {
	for _, k := range n.roles {
		switch {
		case k.nkey != "" && k.creds != "":
			return fmt.Errorf("give --%snats-nkey or --%[1]snats-creds, not both", k.flags)
		case k.given() && n.keys != "":
			return fmt.Errorf("--nats-keys holds a key for each role: leave out --%snats-nkey and --%[1]snats-creds", k.flags)
		}
	}
	return nil
}

// forRole is the settings of a role of serve, which may have its own key, or a URL with its own user.
func (s *settings) forRole(role mesh.Role, url string) *settings {
	own := *s
	n := &own.nats
	if url != "" {
		own.natsURL, n.nkey, n.creds, n.inbox = url, "", "", ""
	}
	names, err := mesh.NewNames(s.prefix)
	if err != nil {
		return &own // complete has reported it
	}
	n.user = names.User(role)
	if k := n.roles[role]; k != nil {
		if k.given() {
			n.flags, n.nkey, n.creds, n.inbox = k.flags, k.nkey, k.creds, names.InboxPrefix(role)
		}
		n.inbox = cmp.Or(k.inbox, n.inbox)
	}
	return &own
}

// mayBeRelayUser reports whether the NATS user is, or may be, the relay user, which lacks the handlers' permissions.
func (s *settings) mayBeRelayUser() bool {
	if s.nats.keys != "" {
		return false // each role has a key of its own
	}
	if n := s.nats; n.nkey != "" || n.creds != "" || n.cert != "" || n.inbox != "" {
		return true
	}
	first, _, _ := strings.Cut(s.natsURL, ",")
	u, err := url.Parse(strings.TrimSpace(first))
	if err != nil || u.User == nil {
		return false
	}
	name := u.User.Username()
	return name == string(mesh.RoleRelay) || strings.HasSuffix(name, "-"+string(mesh.RoleRelay))
}
