//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/mesh"
)

func TestMetricsTellWhatHandlersDid(t *testing.T) {
	t.Parallel()
	e := start(t)
	hold := make(chan struct{})
	held := make(chan struct{}, 1)
	s := mesh.Handle(mesh.RawRoute("orders", ordered), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		switch {
		case d.AggregateID == "fails-once" && d.Attempt == 1:
			return errors.New("not yet")
		case d.AggregateID == "dies":
			return mesh.Permanent(errors.New("never"))
		case d.AggregateID == "holds":
			held <- struct{}{}
			<-hold
		}
		return nil
	})
	s.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	p := e.handle(s, mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	publish := func(aggregate, eventType string) {
		ev := e.event("orders")
		ev.AggregateID = aggregate
		ev.Type = eventType
		e.publish(ev)
	}
	for range 3 {
		publish("succeeds", ordered)
	}
	publish("fails-once", ordered)
	publish("dies", ordered)
	publish("other", "order.paid")
	publish("holds", ordered)
	receive(t, "the handler that holds", held)
	outcome := func(eventType, outcome string) string {
		return fmt.Sprintf(`jetmesh_handler_outcomes_total{event_type=%q,outcome=%q,subscription="orders"}`, eventType, outcome)
	}
	var got map[string]float64
	await(t, "the outcomes", func() bool {
		got = promtest.Gather(t, engine.Of(p.Mesh).Collector())
		return got[outcome(ordered, "succeeded")] == 4 && got[outcome(ordered, "dead")] == 1 && got[outcome(mesh.AnyType, "succeeded")] == 1 &&
			got[`jetmesh_subscription_ack_pending_messages{subscription="orders"}`] == 1 && got[`jetmesh_handlers_running{subscription="orders"}`] == 1 &&
			got[`jetmesh_dead_letter_depth{subscription="orders"}`] == 1 && got[`jetmesh_dead_letter_oldest_age_seconds{subscription="orders"}`] > 0
	})
	// A scrape is no snapshot: it may have read a counter before what it has awaited.
	promtest.Await(t, engine.Of(p.Mesh).Collector(), map[string]float64{
		outcome(ordered, "failed"):      1,
		outcome(ordered, "uncounted"):   0,
		outcome(mesh.AnyType, "failed"): 0,
		outcome("(none)", "dead"):       0,
		`jetmesh_handler_duration_seconds{event_type="order.created",subscription="orders"}`: 6,
		`jetmesh_handler_duration_seconds{event_type="*",subscription="orders"}`:             1,
		`jetmesh_handler_slots{subscription="orders"}`:                                       16,
		`jetmesh_deliveries_total{subscription="orders"}`:                                    8,
		`jetmesh_redeliveries_total{subscription="orders"}`:                                  1,
		`jetmesh_dead_letters_total{subscription="orders"}`:                                  1,
		`jetmesh_subscription_pending_messages{subscription="orders"}`:                       0,
		`jetmesh_mesh_up`: 1,
	})
	if age := got[`jetmesh_dead_letter_oldest_age_seconds{subscription="orders"}`]; age > 600 {
		t.Errorf("the oldest dead letter is %v s old", age)
	}
	if _, there := got[`jetmesh_ordered_lease_held{subscription="orders"}`]; there {
		t.Error("a lease of a subscription that is not ordered")
	}
	problems, err := testutil.CollectAndLint(engine.Of(p.Mesh).Collector())
	if err != nil || len(problems) > 0 {
		t.Errorf("lint: %v, %v", problems, err)
	}
	close(hold)
}

// Messages that nobody takes are pending, and an ordered subscription tells who is active.
func TestMetricsTellLag(t *testing.T) {
	t.Parallel()
	e := start(t)
	s := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		<-ctx.Done()
		return ctx.Err()
	})
	s.Concurrency = 1
	a := e.mesh(mesh.Config{DrainTimeout: time.Millisecond})
	p := e.handleOn(a, s)
	for range 20 {
		e.publish(e.event("orders"))
	}
	await(t, "the lag", func() bool {
		got := promtest.Gather(t, engine.Of(p.Mesh).Collector())
		return got[`jetmesh_handlers_running{subscription="orders"}`] == 1 &&
			got[`jetmesh_subscription_pending_messages{subscription="orders"}`]+got[`jetmesh_subscription_ack_pending_messages{subscription="orders"}`] == 20
	})
}

// Events may have any types: series are of what is registered.
func TestEventsMakeNoSeries(t *testing.T) {
	t.Parallel()
	e := start(t)
	s := mesh.Handle(mesh.RawRoute("orders", ordered), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	s.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
	s.AwaitHandler = mesh.Off
	p := e.handle(s, mesh.Handle(mesh.RawRoute("mails", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	before := 0
	const types = 2000
	for i := range types {
		ev := e.event("mails")
		if i%100 == 0 {
			ev.Consumer = "orders" // which has no handler for it
		}
		ev.Type = fmt.Sprintf("type.%d", i)
		if _, err := e.js.PublishMsgAsync(ev.Message(e.EventSubject(ev.Consumer, ev.Type), ev.MsgID())); err != nil {
			t.Fatal(err)
		}
		if done := i + 1; done%500 == 0 { // the client refuses to wait for too many, and handling them all takes long under load
			receive(t, "what was published to be stored", e.js.PublishAsyncComplete())
			await(t, fmt.Sprintf("%d types to be handled", done), func() bool {
				got := promtest.Gather(t, engine.Of(p.Mesh).Collector())
				return got[`jetmesh_handler_outcomes_total{event_type="*",outcome="succeeded",subscription="mails"}`] >= float64(done-done/100) &&
					got[`jetmesh_handler_outcomes_total{event_type="(none)",outcome="failed",subscription="orders"}`] >= float64(done/100)
			})
			if before == 0 {
				before = testutil.CollectAndCount(engine.Of(p.Mesh).Collector())
			}
		}
	}
	// Of each of the two subscriptions, the lag and the dead letters may have been missing before.
	if after := testutil.CollectAndCount(engine.Of(p.Mesh).Collector()); after > before+2*4 {
		t.Errorf("%d series, before %d", after, before)
	}
}

func TestScrapeGoesWithoutAServerThatIsAway(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t)
	e := on(t, small, func(opts ...nats.Option) (*nats.Conn, error) { return mesh.Connect(server.URL(), opts...) })
	p := e.handle(mesh.Handle(mesh.RawRoute("orders", ordered), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	e.publish(e.event("orders"))
	const handled = `jetmesh_handler_outcomes_total{event_type="order.created",outcome="succeeded",subscription="orders"}`
	promtest.Await(t, engine.Of(p.Mesh).Collector(), map[string]float64{handled: 1})
	// The slot is freed after the outcome is counted.
	promtest.Await(t, engine.Of(p.Mesh).Collector(), map[string]float64{`jetmesh_handlers_running{subscription="orders"}`: 0})
	for _, c := range []struct {
		name      string
		away, end func() error
	}{
		{"stopped", server.Pause, server.Resume},
		{"killed", func() error { server.Kill(); return nil }, func() error { return server.Restart(t.Context()) }},
	} {
		if err := c.away(); err != nil {
			t.Fatal(err)
		}
		done := make(chan map[string]float64, 1)
		go func() { done <- promtest.Gather(t, engine.Of(p.Mesh).Collector()) }()
		got := receive(t, "a scrape while the server is "+c.name, done)
		promtest.Check(t, got, map[string]float64{handled: 1, "jetmesh_mesh_up": 0, `jetmesh_handlers_running{subscription="orders"}`: 0})
		if _, there := got[`jetmesh_subscription_pending_messages{subscription="orders"}`]; there {
			t.Errorf("%s: a lag that nobody told", c.name)
		}
		if err := c.end(); err != nil {
			t.Fatal(err)
		}
		await(t, "the server to be back", func() bool { return promtest.Gather(t, engine.Of(p.Mesh).Collector())["jetmesh_mesh_up"] == 1 })
	}
}

// A user that may count dead letters and not read them tells how many there are.
func TestDeadLettersThatMayNotBeReadAreCounted(t *testing.T) {
	t.Parallel()
	e := startWith(t, natsd.Config{ConfigText: []byte(`
		jetstream {}
		no_auth_user: all
		authorization { users = [
			{ user: all, password: p }
			{ user: blind, password: p, permissions: { publish: { deny: ["$JS.API.STREAM.MSG.GET.MESH_DEAD", "$JS.API.DIRECT.GET.MESH_DEAD.>"] } } }
		] }`)}, small)
	p := e.handleOn(e.mesh(mesh.Config{}, userInfo("blind"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})),
		mesh.Handle(mesh.RawRoute("orders", ordered), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("never")) }))
	for range 3 {
		e.publish(e.event("orders"))
	}
	// A scrape goes without what a slow server tells too late, and its collector remembers that.
	await(t, "three dead letters in two scrapes of one collector", func() bool {
		c := engine.Of(p.Mesh).Collector()
		for range 2 {
			got := promtest.Gather(t, c)
			if got[`jetmesh_dead_letter_depth{subscription="orders"}`] != 3 || got["jetmesh_mesh_up"] != 1 {
				return false
			}
			if _, told := got[`jetmesh_dead_letter_oldest_age_seconds{subscription="orders"}`]; told {
				t.Error("an age that nobody told")
			}
		}
		return true
	})
}

func TestThousandEventTypesMakeFewSeries(t *testing.T) {
	t.Parallel()
	e := start(t)
	ok := func(context.Context, mesh.Delivery[[]byte]) error { return nil }
	subs := []mesh.Subscription{mesh.Handle(mesh.RawRoute("mails", "a"), ok), mesh.Handle(mesh.RawRoute("mails", "b"), ok), mesh.Handle(mesh.RawRoute("orders", ordered), ok)}
	for i := range 999 {
		subs = append(subs, mesh.Handle(mesh.RawRoute("orders", fmt.Sprint("type.", i)), ok))
	}
	p := e.handle(subs...)
	e.publish(e.event("orders"))
	got := promtest.Await(t, engine.Of(p.Mesh).Collector(), map[string]float64{
		`jetmesh_handler_outcomes_total{event_type="(all)",outcome="succeeded",subscription="orders"}`: 1,
		`jetmesh_handler_outcomes_total{event_type="b",outcome="succeeded",subscription="mails"}`:      0,
	})
	if len(got) > 50 {
		t.Errorf("%d metrics", len(got))
	}
}
