package endpoints_test

import (
	"os"
	"testing"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tier"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestMain(m *testing.M) {
	tier.MaybeChildMain()
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

const secret = "a secret of the tests"

func settings(url string) webhook.Endpoint {
	return webhook.Endpoint{URL: url, Secrets: []webhook.Secret{{Value: secret}}}
}

// fixture is a mesh whose runner works as the user webhook of nats.conf, and whose operator is the admin.
type fixture struct {
	*meshtest.Env
	t        *testing.T
	roles    *meshtest.Roles
	m        *mesh.Mesh
	registry endpoints.Registry
	states   webhook.States
	metrics  *webhook.Metrics // of its runners
}

func newFixture(t *testing.T) *fixture {
	roles := meshtest.StartRoles(t)
	f := &fixture{Env: meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin)), t: t, roles: roles, metrics: webhook.NewMetrics()}
	var err error
	if f.m, err = mesh.New(f.NC, mesh.Config{Logger: f.Log}); err != nil {
		t.Fatal(err)
	}
	f.registry = endpoints.NewRegistry(f.m)
	f.states = webhook.NewStates(f.m)
	roles.As(f.Env, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	return f
}

func (f *fixture) run() (stop func()) {
	f.t.Helper()
	r, err := endpoints.NewRunner(endpoints.RunnerConfig{
		Conn: f.roles.Connect(mesh.RoleWebhook), Mesh: mesh.Config{Logger: f.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}, Metrics: f.metrics,
	})
	if err != nil {
		f.t.Fatal(err)
	}
	return f.Run("runner of endpoints", r.Run)
}

func (f *fixture) create(e endpoints.Endpoint) endpoints.Endpoint {
	f.t.Helper()
	made, err := f.registry.Create(f.t.Context(), e, "ann")
	if err != nil {
		f.t.Fatal(err)
	}
	return made
}
