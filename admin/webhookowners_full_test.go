//go:build full

package admin_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOwnerEndpointResumesWhereTheRemovedOneStopped(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	m := s.admin.Service.Mesh
	create := func(url, more string) client.WebhookEndpoint {
		return as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", `{"name":"pay","owner":"pay","url":"`+url+`","secret":"`+hookSecret+`"`+more+`}`, 201)
	}
	write := func(aggregate, status string) string {
		e := meshtest.Event("pay")
		e.AggregateID = aggregate
		id := env.Write(e)[0].Row.ID
		env.AwaitStatus(id, status)
		return id
	}
	decide := func(id, action string) {
		as[map[string]any](s, s.token, "POST", "/events/"+id+"/"+action, `{"reason":"test"}`, 200)
	}
	remove := func(e client.WebhookEndpoint) {
		as[client.WebhookEndpoint](s, s.token, "DELETE", "/webhook-endpoints/"+e.Id, "", 200)
		meshtest.Await(t, "the durable to be deleted", func() bool {
			s.admin.LookAtEndpoints(t.Context())
			_, found, err := m.Durable(t.Context(), m.Names.OwnerDurable(e.Subscription))
			return err == nil && !found
		})
		s.admin.LookAtEndpoints(t.Context())
	}
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Webhook-Aggregate-Id") == "refused" {
			w.WriteHeader(http.StatusUnprocessableEntity)
		}
	}))
	t.Cleanup(service.Close)

	first := create(service.URL, "")
	stop := runEndpoints(t, env)
	write("O-1", outbox.StatusDispatched)
	decide(write("refused", outbox.StatusFailed), "skip")
	exhausted := write("refused", outbox.StatusFailed)
	meshtest.Await(t, "the acks", func() bool {
		d, found, _ := m.Durable(t.Context(), m.Names.OwnerDurable(first.Subscription))
		return found && d.Lag() == 0
	})
	stop()
	waiting := write("O-1", outbox.StatusDispatching)
	decide(write("O-1", outbox.StatusDispatching), "skip")
	remove(first)

	c := newCustomer(t)
	create(c.URL, `,"ordered":true`)
	runEndpoints(t, env)
	want := []string{waiting, write("O-1", outbox.StatusDispatched), write("refused", outbox.StatusDispatched)}
	c.mu.Lock()
	got := slices.Clone(c.got)
	c.mu.Unlock()
	if !slices.Equal(got, want) {
		t.Fatalf("got the events %v; want only the waiting and the new ones, %v", got, want)
	}

	meshtest.Await(t, "the removed endpoint to be forgotten", func() bool {
		s.admin.LookAtEndpoints(t.Context())
		_, err := m.Subscription(t.Context(), first.Subscription)
		return errors.Is(err, mesh.ErrNoSubscription)
	})
	stopRelay() // it may take some seconds to learn of the new owner
	env.Relay(outbox.RelayConfig{})
	decide(exhausted, "replay")
	c.await(t, 1, exhausted)
}
