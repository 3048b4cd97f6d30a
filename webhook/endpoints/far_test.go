package endpoints_test

import (
	"time"

	"jetmesh/internal/delay"
	"jetmesh/mesh"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// runFar is run with a distant NATS server.
func (f *fixture) runFar(roundTrip time.Duration) (stop func()) {
	f.t.Helper()
	proxy, url, err := delay.NATS(f.roles.URL(mesh.RoleWebhook), roundTrip)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(proxy.Close)
	nc, err := mesh.Connect(url)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(nc.Close)
	r, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: nc, Mesh: mesh.Config{Logger: f.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	if err != nil {
		f.t.Fatal(err)
	}
	return f.Run("distant runner of endpoints", r.Run)
}
