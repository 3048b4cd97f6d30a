//go:build full

package consoletest

import (
	"bytes"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// slowLists makes connections whose requests for the list of durables time out, as on an overloaded NATS.
type slowLists struct {
	server    nats.InProcessConnProvider
	recovered atomic.Bool
}

const listRequest, unansweredRequest = "$JS.API.CONSUMER.LIST.", "nobody.answers.a.list."

func (s *slowLists) InProcessConn() (net.Conn, error) {
	conn, err := s.server.InProcessConn()
	return slowListsConn{conn, s}, err
}

type slowListsConn struct {
	net.Conn
	*slowLists
}

func (c slowListsConn) Write(data []byte) (int, error) {
	if !c.recovered.Load() {
		data = bytes.ReplaceAll(data, []byte(listRequest), []byte(unansweredRequest))
	}
	return c.Conn.Write(data)
}

//test:slow
func TestFailuresThatCannotBeReadAreNotZero(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	partner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnprocessableEntity) }))
	t.Cleanup(partner.Close)
	s := serve(t, env)
	api, err := client.New(client.Config{URL: s.base})
	if err != nil {
		t.Fatal(err)
	}
	e, err := api.CreateWebhookEndpoint(t.Context(), client.WebhookEndpointInput{
		Name: "acme", Url: partner.URL, Consumers: []string{"orders"}, Secret: "a long secret", RetryClientErrors: new(false),
	}, client.CreateWebhookEndpointParams{})
	if err != nil {
		t.Fatal(err)
	}
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: env.NC, Mesh: mesh.Config{Logger: env.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	if err != nil {
		t.Fatal(err)
	}
	env.Run("endpoints", runner.Run)
	env.Relay(outbox.RelayConfig{})
	env.Write(meshtest.Event("orders"))
	meshtest.Await(t, "the dead letter", func() bool {
		depths, _ := engine.Of(s.admin.Service.Mesh).DeadLetters.DeadLetterDepths(t.Context())
		return depths[e.Subscription] == 1
	})

	slow := slowLists{server: env.NC.Opts.InProcessServer}
	if _, err := env.NC.Subscribe(unansweredRequest+">", func(*nats.Msg) {}); err != nil {
		t.Fatal(err)
	}
	behind := *env
	behind.NC, err = nats.Connect("", nats.InProcessServer(&slow))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(behind.NC.Close)
	b := newTab(t, serve(t, &behind).base, desk)
	b.open("/webhooks")
	b.sees("NATS is slow")
	b.open("/webhooks")
	b.sees("acme could not be checked.")
	b.shows("tr", "unknown acme", "? unknown")
	b.open("/failures")
	b.sees("No failures were found, but some could not be read.")
	b.lacks("No failing events")
	b.open("/events")
	b.sees("No failures were found, but some could not be read.")

	slow.recovered.Store(true)
	b.open("/webhooks")
	b.shows("tr", "failing acme", "1 exhausted")
}
