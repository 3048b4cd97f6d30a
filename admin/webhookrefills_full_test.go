//go:build full

package admin_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/clockskew"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func ignoreEvent(context.Context, mesh.Delivery[[]byte]) error { return nil }

// awaitEndpointCause waits until the overview asks for a person because of an endpoint.
func awaitEndpointCause(s *server, endpoint, text string) {
	s.t.Helper()
	meshtest.Await(s.t, "the overview to say "+text, func() bool {
		return slices.ContainsFunc(as[client.Overview](s, s.token, "GET", "/overview", "", 200).Causes, func(c client.Cause) bool {
			return c.EndpointId == endpoint && c.NeedsPerson && strings.Contains(c.Text, text)
		})
	})
}

//test:slow
func TestRefillNamesEventsThatWerePurged(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	m, token := s.admin.Service.Mesh, tenantToken(t, s)
	runEndpoints(t, env)
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	row := env.AwaitStatus(writeFor(env, "globex"), outbox.StatusDispatched)
	if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set created_at = now() - interval '2 h', published_at = now() - interval '2 h', settled_at = now() - interval '2 h';
		update mesh.meta set purged_written = jsonb_build_object('orders', now() - interval '150 min')`); err != nil {
		t.Fatal(err)
	}
	state, err := operator.DefaultSchema.State(t.Context(), env.Pool)
	if err != nil {
		t.Fatal(err)
	}
	// refilled returns an endpoint after the refill of a gap. The outbox reaches back two hours.
	refilled := func(age time.Duration) client.WebhookEndpoint {
		e := as[client.WebhookEndpoint](s, token, "POST", "/webhook-endpoints", publicEndpoint, 201)
		since := time.Now().Add(-age)
		gap := hookqueue.Gap{Consumer: row.Consumer, Source: state.Source, Since: since, Until: since.Add(time.Minute)}
		if err := hookqueue.Of(m).AddGap(t.Context(), e.Subscription, gap); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the gap to close", func() bool {
			s.admin.LookAtEndpoints(t.Context())
			ofQueues, err := hookqueue.Of(m).Gaps(t.Context())
			return err == nil && len(ofQueues) == 0
		})
		return as[client.WebhookEndpoint](s, token, "GET", "/webhook-endpoints/"+e.Id, "", 200)
	}
	if e := refilled(time.Hour); !e.LostSince.IsZero() {
		t.Errorf("got a loss since %s, although the outbox has older events", e.LostSince)
	}
	e := refilled(3 * time.Hour)
	if e.LostSince.IsZero() {
		t.Fatal("the tenant sees no loss")
	}
	awaitEndpointCause(s, e.Id, "may have lost")
	for _, step := range []struct{ who, token, action string }{
		{"tenant", token, "enable"}, {"tenant", token, "disable"}, {"tenant", token, "enable"}, {"operator", s.token, "disable"}, {"operator", s.token, "enable"},
	} {
		e = as[client.WebhookEndpoint](s, step.token, "POST", "/webhook-endpoints/"+e.Id+"/"+step.action, "", 200)
		if e.LostSince.IsZero() || len(e.Warnings) > 0 {
			t.Fatalf("the %s's %s has cleared the loss; warnings %q", step.who, step.action, e.Warnings)
		}
		awaitEndpointCause(s, e.Id, "may have lost")
	}
	e = as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints/"+e.Id+"/enable", "", 200)
	if !e.LostSince.IsZero() || len(e.Warnings) != 1 {
		t.Errorf("got a loss since %s and the warnings %q, want a warning that the loss is cleared", e.LostSince, e.Warnings)
	}
}

func awaitNoBacklog(t *testing.T, m *mesh.Mesh) {
	t.Helper()
	meshtest.Await(t, "empty queues without gaps", func() bool {
		backlogs, err := hookqueue.Of(m).Backlogs(t.Context())
		return err == nil && len(backlogs) == 0
	})
}

// writeAfterTheGap writes an event that no present gap can have.
func writeAfterTheGap(t *testing.T, env *meshtest.Env) string {
	gapEnd := time.Now().Add(2*time.Second + 2*clockskew.Servers)
	meshtest.Await(t, "the gap to end", func() bool { return time.Now().After(gapEnd) })
	return writeOrders(env, 1)[0]
}

//test:slow
func TestRefillEndsOnTheNewestEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	c, m := newCustomer(t), s.admin.Service.Mesh
	e := as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", c.endpoint(`,"ordered":true`), 201)
	as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints/"+e.Id+"/disable", "", 200)
	s.stop() // so that a newer event overtakes the refill
	runEndpoints(t, env)
	queues := hookqueue.Of(m)
	gap := hookqueue.Gap{Consumer: "orders", Since: time.Now()}
	ids := writeOrders(env, 3)
	meshtest.Await(t, "the events to be queued", func() bool { waiting, _ := queues.Waiting(t.Context(), "*"); return waiting[e.Subscription] == 3 })
	state, err := operator.DefaultSchema.State(t.Context(), env.Pool)
	gap.Source, gap.Until = state.Source, time.Now()
	err = errors.Join(err, queues.Remove(t.Context(), e.Subscription), queues.AddGap(t.Context(), e.Subscription, gap))
	_, err2 := s.admin.Service.EndpointStates.Enable(t.Context(), e.Subscription, endpoints.StateKey, "ann", "")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	newest := writeAfterTheGap(t, env)
	c.await(t, 1, newest)

	serve(t, env)
	c.await(t, 1, ids...)
	meshtest.Await(t, "the endpoint to end on the newest event", func() bool {
		backlogs, err := hookqueue.Of(m).Backlogs(t.Context())
		got := c.received()
		return err == nil && len(backlogs) == 0 && got[len(got)-1] == newest
	})
}

// The relay sends an event again long after its outcome was lost, when the queues' stream has forgotten its id.
func TestEndpointEndsOnTheNewestEventAfterTheRouterRepeatsOne(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	c, m := newCustomer(t), s.admin.Service.Mesh
	as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", c.endpoint(`,"ordered":true`), 201)
	runEndpoints(t, env)
	stream, err := m.JetStream().Stream(t.Context(), "MESH_HOOKS")
	if err != nil {
		t.Fatal(err)
	}
	cfg := stream.CachedInfo().Config
	cfg.Duplicates = 100 * time.Millisecond
	if _, err := m.JetStream().UpdateStream(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	ids := writeOrders(env, 2)
	other := meshtest.Event("orders") // of another aggregate
	ids = append(ids, env.Write(other)[0].Row.ID)
	c.await(t, 1, ids...)
	env.AwaitCount(outbox.StatusDispatched, 6)

	meshtest.Await(t, "a repeat whose id the stream has forgotten", func() bool {
		if slices.Contains(c.received()[3:], ids[0]) {
			return true
		}
		_, err := env.Pool.Exec(t.Context(), `update mesh.outbox set status = 'dispatching', tracked_status = 'redeliver', attempt = 0, settled_at = null
			where seq = (select min(seq) from mesh.outbox where consumer <> 'orders') and settled_at < now() - interval '1 s'`)
		if err != nil {
			t.Fatal(err)
		}
		return false
	})
	meshtest.Await(t, "the endpoint to end on the newest event", func() bool {
		got := c.received()
		return got[len(got)-1] == ids[1]
	})
	awaitNoBacklog(t, m)
	if got := c.received(); slices.Contains(got[3:], ids[2]) {
		t.Errorf("another aggregate's event came again: %v", got)
	}
}

// No router runs, so the events after the gap have not reached the queue.
//
//test:slow
func TestRefillPassesNoEventThatAwaitsTheRouter(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	c, queues := newCustomer(t), hookqueue.Of(s.admin.Service.Mesh)
	e := as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", c.endpoint(`,"ordered":true`), 201)
	s.stop()
	awaitCopies := func(want int) {
		meshtest.Await(t, "the router's first copy to be sent, and the others to wait behind it", func() bool {
			var sent, waiting int
			err := env.Pool.QueryRow(t.Context(), `select count(*) filter (where status = 'dispatching'), count(*) filter (where status = 'pending')
				from mesh.outbox where consumer <> 'orders'`).Scan(&sent, &waiting)
			return err == nil && sent == 1 && waiting == want-1
		})
	}
	gap := hookqueue.Gap{Consumer: "orders", Since: time.Now()}
	ids := writeOrders(env, 1)
	awaitCopies(1)
	state, err := operator.DefaultSchema.State(t.Context(), env.Pool)
	gap.Source, gap.Until = state.Source, time.Now()
	if err := errors.Join(err, queues.AddGap(t.Context(), e.Subscription, gap)); err != nil {
		t.Fatal(err)
	}
	ids = append(ids, writeAfterTheGap(t, env))
	ids = append(ids, writeOrders(env, 2)...)
	awaitCopies(4)

	s = serve(t, env)
	meshtest.Await(t, "the gap to close", func() bool {
		s.admin.LookAtEndpoints(t.Context())
		gaps, err := queues.Gaps(t.Context())
		return err == nil && len(gaps) == 0
	})
	if queued, err := queues.EventIDs(t.Context(), e.Subscription); err != nil || !slices.Equal(queued, ids) {
		t.Errorf("the queue has %v, want %v; error %v", queued, ids, err)
	}
}

//test:slow
func TestFullQueueKeepsItsOrderWhileEventsGoOn(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	c, m, states := newCustomer(t), s.admin.Service.Mesh, s.admin.Service.EndpointStates
	e := as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", c.endpoint(`,"ordered":true`), 201)
	well := newCustomer(t)
	as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", well.endpoint(""), 201)
	s.stop() // so that a newer event could overtake the refill
	_, err := states.Disable(t.Context(), e.Subscription, endpoints.StateKey, "ann", "")
	runQueues(t, env, m, 20)
	ids := writeOrders(env, 23)
	hasGap := func() bool { gaps, err := hookqueue.Of(m).Gaps(t.Context()); return err != nil || len(gaps) > 0 }
	meshtest.Await(t, "a full queue", hasGap)
	_, err2 := states.Enable(t.Context(), e.Subscription, endpoints.StateKey, "ann", "")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	c.await(t, 1, ids[:20]...)
	ids = append(ids, writeAfterTheGap(t, env))
	well.await(t, 1, ids[len(ids)-1])

	serve(t, env)
	pace := time.Tick(20 * time.Millisecond)
	meshtest.Await(t, "the gap to close under new events", func() bool {
		<-pace
		order := meshtest.Event("orders")
		order.AggregateID = "1"
		ids = append(ids, env.Write(order)[0].Row.ID)
		return !hasGap()
	})
	ids = append(ids, writeAfterTheGap(t, env))
	c.await(t, 1, ids...)
	awaitNoBacklog(t, m)
	var firsts []int
	for _, id := range ids {
		firsts = append(firsts, slices.Index(c.received(), id))
	}
	if got := c.received(); !slices.IsSorted(firsts) || got[len(got)-1] != ids[len(ids)-1] {
		t.Errorf("the events first came at the places %v of %d, want them in order", firsts, len(got))
	}
}

// writeOrders writes events of one aggregate, and waits until the relay has no more reason to send them.
func writeOrders(env *meshtest.Env, n int) (ids []string) {
	for range n {
		e := meshtest.Event("orders")
		e.AggregateID = "1"
		ids = append(ids, env.AwaitStatus(env.Write(e)[0].Row.ID, outbox.StatusDispatched).ID)
	}
	return ids
}

// publishOrders is like writeOrders, and returns the ids of the events' copies for endpoints.
func publishOrders(t *testing.T, env *meshtest.Env, n int) (ids []string) {
	for range n {
		ids = append(ids, env.AwaitStatus(publishOrder(t, env), outbox.StatusDispatched).ID)
	}
	return ids
}

func (c *customer) received() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.got)
}

func TestEventsAtARouterWithoutProcessAlert(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	relay, _ := env.Relay(outbox.RelayConfig{})
	as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", newCustomer(t).endpoint(""), 201)
	env.Write(meshtest.Event("orders"))
	meshtest.Await(t, "the overview to ask for a person", func() bool {
		return slices.ContainsFunc(as[client.Overview](s, s.token, "GET", "/overview", "", 200).Causes, func(c client.Cause) bool {
			return c.NeedsPerson && c.Text == "No process is sending webhooks: 1 event waiting."
		})
	})
	meshtest.Await(t, "the metrics of JetmeshSubscriptionNotServed", func() bool {
		got, labels := promtest.Gather(t, relay.Collector()), `{kind="owner",schema="mesh",subscription="`+endpoints.RouterOf("orders")+`"}`
		return got["jetmesh_durable_pending_messages"+labels] == 1 && got["jetmesh_durable_idle_seconds"+labels] > 2
	})
}
