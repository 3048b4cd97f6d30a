//go:build soak

package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// Relay, webhook runner and admin server run throughout.
func TestSoakWebhookQueuesSurviveAKilledNATSAndALostStore(t *testing.T) {
	m := lossy(t, backupKey)
	var got sync.Map
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		got.Store(r.URL.Path[1:]+r.Header.Get(webhook.HeaderEventID), true)
	}))
	t.Cleanup(receiver.Close)
	ctx, s := t.Context(), m.admin.Service
	write := func() string { return m.Write(meshtest.Event("orders"))[0].Row.ID }
	arrives := func(name, what, id string) {
		t.Helper()
		meshtest.Await(t, name+" to get "+what, func() bool { _, ok := got.Load(name + id); return ok })
	}
	m.Relay(outbox.RelayConfig{})
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: m.NC, Mesh: mesh.Config{Logger: m.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	if err != nil {
		t.Fatal(err)
	}
	m.Run("runner of endpoints", runner.Run)
	m.expect(exitOK, "", "", "webhooks create --subscriber orders --name acme --url "+receiver.URL+"/acme")
	id := m.idOf("acme", "webhooks ls")
	queue := endpoints.SubscriptionOf(id)

	m.expect(exitOK, "", "", "webhooks disable "+id)
	waiting := write()
	meshtest.Await(t, "the event to be queued", func() bool { d, _ := hookqueue.Of(s.Mesh).Depths(ctx, queue); return d.Waiting[queue] == 1 })
	m.server.Kill()
	meanwhile := write()
	if err := m.server.Restart(ctx); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the admin server to be ready", func() bool { return m.NC.IsConnected() && strings.HasPrefix(m.readyz(), "200") })
	m.expect(exitOK, "", "", "webhooks enable "+id)
	arrives("acme", "the queued event", waiting)
	arrives("acme", "the event of the outage", meanwhile)

	m.loseStore()
	meshtest.On(t, m.Pool, m.NC)
	m.expect(exitOK, "", "", "topology restore") // the admin server may have been faster
	arrives("acme", "an event through the stream that restore made", write())

	// Another endpoint is back first, so the router passes an event before it knows acme.
	m.loseStore()
	meshtest.On(t, m.Pool, m.NC)
	early := endpoints.Endpoint{Name: "early", Consumers: []string{"orders"}, Settings: webhook.Endpoint{URL: receiver.URL + "/early", Signing: new(false)}}
	if _, err := s.Endpoints.Create(ctx, early, "ann"); err != nil {
		t.Fatal(err)
	}
	passed := write()
	arrives("early", "its event", passed)
	m.expect(exitOK, "", "", "topology restore") // the admin server may have been faster
	arrives("acme", "the event from before the restore", passed)
}
