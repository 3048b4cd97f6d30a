package natsroles_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats-server/v2/server"

	"jetmesh"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/mesh"
)

// The users that the server reads out of nats.conf, out of the examples, and out of what is printed for another mesh have the
// permissions of package mesh, and no other user is let in.
func TestConfigurationsGiveEachRoleItsPermissions(t *testing.T) {
	names := func(prefix string) mesh.Names {
		n, err := mesh.NewNames(prefix)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	passwords := natsroles.NewPasswords(names(""))
	shop := natsroles.NewPasswords(names("shop"))
	text := func(text []byte) func(*server.Options) error {
		return func(o *server.Options) error { return o.ProcessConfigString(string(text)) }
	}
	for name, value := range passwords {
		t.Setenv(name, value)
	}
	for _, name := range []string{"NATS_NAME", "NATS_HOST"} {
		t.Setenv(name, "n1")
	}
	for _, n := range []string{"1", "2", "3"} {
		t.Setenv("NATS_ROUTE_"+n, "nats://10.0.0."+n+":6222")
	}
	for from, test := range map[string]struct {
		read      func(*server.Options) error
		names     mesh.Names
		passwords map[string]string
	}{
		"nats.conf":                  {text(jetmesh.NATSConf), names(""), passwords},
		"examples/nats-cluster.conf": {func(o *server.Options) error { return o.ProcessConfigFile("../../../examples/nats-cluster.conf") }, names(""), passwords},
		"printed for another mesh":   {text(natsd.Define(append(append([]byte{}, jetmesh.NATSConf...), natsroles.Authorization(names("shop"))...), shop)), names("shop"), shop},
	} {
		opts := new(server.Options)
		if err := test.read(opts); err != nil {
			t.Fatalf("%s: %v", from, err)
		}
		got := map[string]mesh.Permissions{}
		for _, u := range opts.Users {
			got[u.Username] = mesh.Permissions{Publish: u.Permissions.Publish.Allow, Subscribe: u.Permissions.Subscribe.Allow}
			if len(u.Password) < 20 {
				t.Errorf("%s: user %s has a password of %d characters, want at least 20", from, u.Username, len(u.Password))
			}
		}
		want := map[string]mesh.Permissions{}
		for _, role := range mesh.Roles() {
			want[test.names.User(role)] = test.names.Permissions(role)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-package mesh +configuration)\n%s", from, diff)
		}
		if opts.NoAuthUser != "" || opts.Username != "" {
			t.Errorf("%s: got no_auth_user %q and user %q, want neither", from, opts.NoAuthUser, opts.Username)
		}
	}
}
