//go:build full

package admin_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOwnerEndpointResumesWhereTheRemovedOneStopped(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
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
			_, found, err := engine.Of(m).Registry.Durable(t.Context(), m.Names.OwnerDurable(e.Subscription))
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

	first := create(service.URL, `,"unordered":true`)
	stop := runEndpoints(t, env)
	write("O-1", outbox.StatusDispatched)
	decide(write("refused", outbox.StatusFailed), "skip")
	exhausted := write("refused", outbox.StatusFailed)
	meshtest.Await(t, "the acks", func() bool {
		d, found, _ := engine.Of(m).Registry.Durable(t.Context(), m.Names.OwnerDurable(first.Subscription))
		return found && d.Lag() == 0
	})
	stop()
	waiting := write("O-1", outbox.StatusDispatching)
	decide(write("O-1", outbox.StatusDispatching), "skip")
	remove(first)

	c := newCustomer(t)
	create(c.URL, "")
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
		_, err := engine.Of(m).Registry.Subscription(t.Context(), first.Subscription)
		return errors.Is(err, mesh.ErrNoSubscription)
	})
	decide(exhausted, "replay")
	c.await(t, 1, exhausted)
}

// ownerSwap is a mesh whose consumer "pay" changes hands between Go and an endpoint.
type ownerSwap struct {
	*meshtest.Env
	t        *testing.T
	m        *mesh.Mesh
	request  func(method, path, body string, status int) client.WebhookEndpoint
	look     func()
	customer *customer

	mu  sync.Mutex
	got []string // by Go
}

func newOwnerSwap(t *testing.T) *ownerSwap {
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	return &ownerSwap{Env: env, t: t, m: s.admin.Service.Mesh, customer: newCustomer(t), look: func() { s.admin.LookAtEndpoints(t.Context()) },
		request: func(method, path, body string, status int) client.WebhookEndpoint {
			return as[client.WebhookEndpoint](s, s.token, method, path, body, status)
		}}
}

// inGo returns an ordered owner, which refuses the type "bad".
func (o *ownerSwap) inGo(consumer string) mesh.Subscription {
	sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Type == "bad" {
			return mesh.Permanent(errors.New("refused"))
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		o.got = append(o.got, d.ID)
		return nil
	})
	sub.Name = "payments"
	return sub
}

func (o *ownerSwap) write(consumer, eventType, aggregate string) string {
	e := meshtest.Event(consumer)
	e.Type = eventType
	e.AggregateID = aggregate
	return o.Write(e)[0].Row.ID
}

func (o *ownerSwap) awaitAcks(subscription string) {
	meshtest.Await(o.t, "the acks", func() bool {
		d, found, _ := engine.Of(o.m).Registry.Durable(o.t.Context(), o.m.Names.OwnerDurable(subscription))
		return found && d.Lag() == 0
	})
}

func (o *ownerSwap) removeGo(stop func()) {
	o.awaitAcks("payments")
	stop()
	if err := engine.Of(o.m).Registry.RemoveSubscription(o.t.Context(), "payments", meshtype.RemoveOptions{Force: true}); err != nil {
		o.t.Fatal(err)
	}
}

func (o *ownerSwap) create(more string, status int) client.WebhookEndpoint {
	return o.request("POST", "/webhook-endpoints", `{"name":"pay","owner":"pay","url":"`+o.customer.URL+`","secret":"`+hookSecret+`"`+more+`}`, status)
}

func (o *ownerSwap) remove(e client.WebhookEndpoint) {
	o.request("DELETE", "/webhook-endpoints/"+e.Id, "", 200)
	meshtest.Await(o.t, "the durable to be deleted", func() bool {
		o.look()
		_, found, err := engine.Of(o.m).Registry.Durable(o.t.Context(), o.m.Names.OwnerDurable(e.Subscription))
		return err == nil && !found
	})
}

func (o *ownerSwap) checkGoGot(want ...string) {
	o.t.Helper()
	o.awaitAcks("payments")
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Equal(slices.Sorted(slices.Values(o.got)), slices.Sorted(slices.Values(want))) {
		o.t.Errorf("Go got the events %v, want %v", o.got, want)
	}
}

func TestReturningOwnerResumesWhereTheEndpointStopped(t *testing.T) {
	t.Parallel()
	o := newOwnerSwap(t)
	_, stop := o.Handle(o.inGo("pay"), o.inGo("refunds"))
	first, exhausted := o.write("pay", "good", "1"), o.write("pay", "bad", "2")
	o.AwaitStatus(first, outbox.StatusDispatched)
	o.AwaitStatus(exhausted, outbox.StatusFailed)
	o.removeGo(stop)
	other := o.write("refunds", "good", "1")

	e := o.create("", 201)
	stop = runEndpoints(t, o.Env)
	o.AwaitStatus(o.write("pay", "good", "1"), outbox.StatusDispatched)
	if _, err := (operator.Operator{DB: o.Pool, Mesh: o.m}).Replay(t.Context(), exhausted, operator.Action{By: "ann"}); err != nil {
		t.Fatal(err)
	}
	o.AwaitStatus(exhausted, outbox.StatusDispatched)
	o.awaitAcks(e.Subscription)
	stop()
	waiting := o.write("pay", "good", "1")
	o.AwaitStatus(waiting, outbox.StatusDispatching)
	o.remove(e)

	o.Handle(o.inGo("pay"), o.inGo("refunds"))
	o.AwaitStatus(waiting, outbox.StatusDispatched)
	o.AwaitStatus(other, outbox.StatusDispatched)
	o.checkGoGot(first, other, waiting)
	if rec, _, err := engine.Of(o.m).Ledger.Record(t.Context(), "payments", exhausted); err != nil || rec != nil && !rec.Closed() {
		t.Errorf("the event that the endpoint has handled has the record %+v, error %v; want it closed", rec, err)
	}
}

func TestNewOwnerTakesOverFromAnEndpointByAMove(t *testing.T) {
	t.Parallel()
	o := newOwnerSwap(t)
	e := o.create("", 201)
	runEndpoints(t, o.Env)
	o.AwaitStatus(o.write("pay", "good", "1"), outbox.StatusDispatched)
	if _, err := (operator.Operator{DB: o.Pool, Mesh: o.m}).Move(t.Context(), mesh.Move{From: e.Subscription, To: "payments"}, operator.MoveOptions{NoInbox: true}); err != nil {
		t.Fatal(err)
	}
	o.remove(e)
	sub := o.inGo("pay")
	sub.Unordered = true
	o.Handle(sub)
	id := o.write("pay", "good", "1")
	o.AwaitStatus(id, outbox.StatusDispatched)
	o.checkGoGot(id)
}

func TestHoldOutlastsAChangeOfOwners(t *testing.T) {
	t.Parallel()
	o := newOwnerSwap(t)
	_, stop := o.Handle(o.inGo("pay"))
	head := o.write("pay", "bad", "1")
	o.AwaitStatus(head, outbox.StatusFailed)
	held := o.write("pay", "good", "1")
	meshtest.Await(t, "the hold", func() bool { row, _ := o.Row(held); return row.Held })
	o.removeGo(stop)

	e := o.create(`,"ordered":true`, 201)
	stop = runEndpoints(t, o.Env)
	free := o.write("pay", "good", "2")
	o.AwaitStatus(free, outbox.StatusDispatched)
	if d, _, err := engine.Of(o.m).Registry.Durable(t.Context(), o.m.Names.OwnerDurable(e.Subscription)); err != nil || !d.Ordered {
		t.Fatalf("the endpoint's durable is %+v, error %v; want it to hold", d, err)
	}
	if _, err := (operator.Operator{DB: o.Pool, Mesh: o.m}).Replay(t.Context(), head, operator.Action{By: "ann"}); err != nil {
		t.Fatal(err)
	}
	o.AwaitStatus(held, outbox.StatusDispatched)
	o.customer.mu.Lock()
	if want := []string{free, head, held}; !slices.Equal(o.customer.got, want) {
		t.Errorf("the endpoint got %v, want %v", o.customer.got, want)
	}
	o.customer.mu.Unlock()
	stop()
	o.remove(e)
	o.create(`,"unordered":true`, 422)
}
