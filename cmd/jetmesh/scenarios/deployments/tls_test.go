//go:build full

package deployments

import (
	"context"
	"crypto/x509"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The example with TLS and NKEYs carries events, and whoever it refuses learns why.
func TestTLSExampleCarriesEventsAndSaysWhatItRefuses(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	ca := clitest.NewAuthority(t, dir, "ca")
	clitest.NewAuthority(t, dir, "other-ca")
	ca.Sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
	ca.Sign("client", &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	for _, role := range mesh.Roles() {
		t.Setenv("JETMESH_"+strings.ToUpper(string(role))+"_NKEY", clitest.NewSeed(t, dir, string(role)))
	}
	clitest.NewSeed(t, dir, "stranger")
	t.Setenv("NATS_HOST", "127.0.0.1")
	t.Setenv("JETMESH_TLS_CERT", in("server.pem"))
	t.Setenv("JETMESH_TLS_KEY", in("server-key.pem"))
	t.Setenv("JETMESH_TLS_CA", in("ca.pem"))
	server := natstest.Run(t, natsd.Config{ConfigFile: "../../../../examples/nats-tls.conf"})
	pool := pgtest.Pool(t, meshtest.Migrate)
	args := func(role mesh.Role, command ...string) []string {
		return append(command, "--nats-url", server.URL(), "--nats-ca", in("ca.pem"), "--nats-cert", in("client.pem"), "--nats-key", in("client-key.pem"),
			"--nats-nkey", in(string(role)+".nk"), "--nats-inbox", "_INBOX_"+string(role))
	}

	for what, test := range map[string]struct {
		flag, value, want string
		code              int
	}{
		"another CA":                    {"--nats-ca", in("other-ca.pem"), "--nats-ca", exitFailure},
		"a client without certificate":  {"--nats-cert", "", "--nats-cert and --nats-key", exitFailure},
		"an unknown NKEY":               {"--nats-nkey", in("stranger.nk"), "does not accept the user", exitFailure},
		"a file that is no seed":        {"--nats-nkey", in("ca.pem"), "holds no user seed", exitUsage},
		"a file that is no certificate": {"--nats-ca", in("relay.nk"), "there is no certificate in", exitUsage},
		"a file that is missing":        {"--nats-ca", in("nothing"), "nothing: no such file", exitUsage},
	} {
		with := append(args(mesh.RoleAdmin, "topology", "apply"), test.flag, test.value)
		if test.value == "" {
			with = append(with, "--nats-key", "")
		}
		var stdout, stderr output
		if code := runHere(t.Context(), t, with, &stdout, &stderr); code != test.code || !strings.Contains(stderr.String(), test.want) {
			t.Errorf("%s: exit code %d, want %d and %q: %s", what, code, test.code, test.want, stderr.String())
		}
	}

	var stdout, stderr output
	if code := runHere(t.Context(), t, args(mesh.RoleAdmin, "topology", "apply", "--max-bytes", "67108864"), &stdout, &stderr); code != exitOK {
		t.Fatalf("want exit code 0, got exit code %d: %s%s", code, stdout.String(), stderr.String())
	}
	serving, stop := context.WithCancel(t.Context())
	served := make(chan int, 1)
	go func() {
		served <- runHere(serving, t, args(mesh.RoleRelay, "serve", "--database-url", pool.Config().ConnString()), &stdout, &stderr)
	}()
	defer func() {
		stop()
		if code := <-served; code != exitOK {
			t.Errorf("serve ended with %d: %s", code, stderr.String())
		}
	}()
	nkey, err := nats.NkeyOptionFromSeed(in("handler.nk"))
	if err != nil {
		t.Fatal(err)
	}
	nc, err := mesh.Connect(server.URL(), nats.RootCAs(in("ca.pem")), nats.ClientCert(in("client.pem"), in("client-key.pem")), nkey,
		nats.CustomInboxPrefix("_INBOX_handler"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	meshtest.Await(t, "the handlers' connection", nc.IsConnected)
	env := meshtest.WithPool(t, pool)
	env.NC = nc
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
}
