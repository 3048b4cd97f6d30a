package natsroles

import (
	"crypto/rand"
	"fmt"
	"net/url"
	"strings"

	"jetmesh/mesh"
)

// PasswordVariable returns the name of the environment variable from which the mesh's NATS configuration reads a role's
// password.
func PasswordVariable(names mesh.Names, role mesh.Role) string {
	return "JETMESH_" + strings.ToUpper(strings.ReplaceAll(names.User(role), "-", "_")) + "_PASSWORD"
}

// NewPasswords generates a random password for each role, keyed by [PasswordVariable].
func NewPasswords(names mesh.Names) map[string]string {
	all := map[string]string{}
	for _, role := range mesh.Roles() {
		all[PasswordVariable(names, role)] = rand.Text() // 26 letters and digits, 130 bits
	}
	return all
}

// Authorization returns a NATS authorization block with one user per role, whose password comes from a variable.
// Appended to a configuration, it replaces any earlier authorization block.
func Authorization(names mesh.Names) string { return Shared([]mesh.Names{names}, mesh.Roles(), "") }

// Shared is [Authorization] for several meshes on one server, with a user for each of the given roles. The users
// may also reach the JetStream domain, unless that is "".
func Shared(meshes []mesh.Names, roles []mesh.Role, domain string) string {
	return authorization(meshes, roles, domain, func(names mesh.Names, role mesh.Role) string {
		return fmt.Sprintf("user: %q\n      password: $%s", names.User(role), PasswordVariable(names, role))
	})
}

// KeyAuthorization is [Authorization] for users who log in with NKEYs, given their public keys.
func KeyAuthorization(names mesh.Names, public map[mesh.Role]string) string {
	return authorization([]mesh.Names{names}, mesh.Roles(), "", func(_ mesh.Names, role mesh.Role) string {
		return fmt.Sprintf("nkey: %s # %s", public[role], names.User(role))
	})
}

func authorization(meshes []mesh.Names, roles []mesh.Role, domain string, user func(mesh.Names, mesh.Role) string) string {
	var b strings.Builder
	list := func(what string, subjects []string) {
		fmt.Fprintf(&b, "        %s: [\n", what)
		for _, subject := range subjects {
			fmt.Fprintf(&b, "          %q\n", subject)
		}
		fmt.Fprint(&b, "        ]\n")
	}
	fmt.Fprint(&b, "authorization {\n  users: [\n")
	for _, names := range meshes {
		for _, role := range roles {
			p := names.Permissions(role).InDomain(domain)
			fmt.Fprintf(&b, "    {\n      %s\n      permissions: {\n", user(names, role))
			list("publish", p.Publish)
			list("subscribe", p.Subscribe)
			fmt.Fprint(&b, "      }\n    }\n")
		}
	}
	fmt.Fprint(&b, "  ]\n}\n")
	return b.String()
}

// URL adds a role's user name and password to a server's URL. passwords is a result of NewPasswords.
func URL(server string, names mesh.Names, role mesh.Role, passwords map[string]string) (string, error) {
	u, err := url.Parse(server)
	if err != nil {
		return "", err
	}
	u.User = url.UserPassword(names.User(role), passwords[PasswordVariable(names, role)])
	return u.String(), nil
}
