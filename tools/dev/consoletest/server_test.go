//go:build full

package consoletest

import (
	"context"
	"net"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

// A server is an admin API with its console, on a mesh of its own.
type server struct {
	env   *meshtest.Env
	admin *admin.Admin
	base  string
	stop  func() // ends its background work, and its answers to other admin servers
}

func serve(t *testing.T, env *meshtest.Env, change ...func(*admin.Config)) *server {
	t.Helper()
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	cfg := admin.Config{DB: env.Pool, Mesh: m, BackupKey: meshtest.BackupKey, Logger: env.Log, Anonymous: true, RequestTimeout: 25 * time.Second} // on a busy machine
	cfg.Webhooks.Resolver = meshtest.NoNames{}
	cfg.Webhooks.AllowedHosts = []string{"127.0.0.1"}
	for _, c := range change {
		c(&cfg)
	}
	a, err := admin.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	stop := env.Run("admin", a.Run)
	env.Run("admin's socket", func(ctx context.Context) error { return a.Serve(ctx, l) })
	return &server{env: env, admin: a, base: "http://" + l.Addr().String(), stop: stop}
}

// token makes one with these permissions.
func (s *server) token(t *testing.T, permissions ...string) string {
	t.Helper()
	_, text, err := s.admin.Service.Tokens.Create(t.Context(), "on-call", permissions, 0)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
