//go:build full

package consoletest

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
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

func TestFailuresThatCannotBeReadAreNotZero(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	e, err := serve(t, env).admin.Service.Endpoints.Create(t.Context(), endpoints.Endpoint{
		Name: "acme", Consumers: []string{"orders"}, Settings: webhook.Endpoint{URL: "https://example.com", Secrets: []webhook.Secret{{Value: "a long secret"}}},
	}, "test")
	if err != nil {
		t.Fatal(err)
	}
	refuse := func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("answered 422")) }
	startService(t, env, "hooks", mesh.Tap(endpoints.SubscriptionOf(e.ID), mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), refuse)))
	env.Relay(outbox.RelayConfig{})
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)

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
