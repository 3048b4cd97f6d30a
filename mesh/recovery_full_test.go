//go:build full

package mesh_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/testkit/natstest"
	"jetmesh/mesh"
)

// awaitInOrder waits for events of the aggregate O-1 and compares their order.
func (r *runs) awaitInOrder(t *testing.T, events []mesh.Event) {
	t.Helper()
	began := time.Now()
	await(t, "the ordered events", func() bool { return len(r.of("O-1")) >= len(events) })
	t.Logf("handled after %s", time.Since(began))
	if got := r.of("O-1"); !slices.Equal(got, ids(events)) {
		t.Errorf("handled %v, want %v", got, ids(events))
	}
}

func (e *env) awaitPull(subscription string) {
	e.t.Helper()
	await(e.t, "a pull request", func() bool { c := e.durable(subscription); return c != nil && c.NumWaiting > 0 })
}

// In a cluster, two heartbeats are missing after two seconds.
func TestStalledLineLeavesNoEventWaitingForAckWait(t *testing.T) {
	t.Parallel()
	cluster := natstest.Cluster(t)
	e := on(t, small, func(opts ...nats.Option) (*nats.Conn, error) { return mesh.Connect(cluster.URL(), opts...) })
	l, r := newLine(t, cluster.All[0].URL()), newRuns()
	plain, fn := script()
	e.handleOn(l.Mesh, withoutAckWait(inOrder(r.around(succeed))), withoutAckWait(mesh.Handle(mesh.RawRoute("mail", ordered), fn)))
	e.awaitPull("orders")
	e.awaitPull("mail")
	var events []mesh.Event
	l.stall(func() {
		over := time.After(3 * time.Second)
		events = e.publishMany(20, "orders")
		e.publishMany(20, "mail")
		<-over
	})
	r.awaitInOrder(t, events)
	e.awaitSettled("mail", 40)
	if plain.count() != 20 || l.log.Has("was deleted") {
		t.Errorf("%d calls for 20 events; log:\n%s", plain.count(), &l.log)
	}
}

func TestOrderedSubscriptionRecallsWhatItsLineLost(t *testing.T) {
	t.Parallel()
	e := start(t)
	l, r := newLine(t, e.url()), newRuns()
	e.handleOn(l.Mesh, withoutAckWait(inOrder(r.around(succeed))))
	events := e.publishMany(1, "orders")
	e.awaitSettled("orders", 1)

	l.loses.Store(true)
	events = append(events, e.publishMany(1, "orders")...) // no later delivery shows that it is missing
	await(t, "its delivery", func() bool { c := e.durable("orders"); return c.NumAckPending == 1 || c.NumWaiting == 0 })
	if err := l.Conn().ForceReconnect(); err != nil {
		t.Fatal(err)
	}
	r.awaitInOrder(t, events)
	e.awaitSettled("orders", 2)

	l.stall(func() {
		events = append(events, e.publishMany(10, "orders")...)
		await(t, "the lease to end", func() bool { return l.log.Has("lease of an ordered subscription was lost") })
	})
	r.awaitInOrder(t, events)
}

func TestSuccessorRecallsWhatAKilledProcessHeld(t *testing.T) {
	t.Parallel()
	e := start(t)
	p := e.service(settings{Ordered: true, AckWait: time.Hour, Concurrency: 2})
	var events []mesh.Event
	for range 3 {
		events = append(events, e.doing("hang"))
		e.publish(events[len(events)-1])
		e.publishAtOnce(2100, func(int) mesh.Event { return e.event("others") }) // enough to be skipped
	}
	await(t, "the process to hold all", func() bool { c := e.durable("orders"); return c != nil && c.NumAckPending == 3 })
	r := newRuns()
	e.handle(withoutAckWait(inOrder(r.around(succeed))))
	p.kill()
	killed := time.Now()
	events = append(events, e.doing("hang"))
	e.publish(events[3])
	await(t, "the successor", func() bool { return len(r.of("hang")) >= 4 })
	t.Logf("handled %s after the kill", time.Since(killed))
	if !slices.Equal(r.of("hang"), ids(events)) {
		t.Errorf("handled %v, want %v", r.of("hang"), ids(events))
	}
}

// After an outage, the lease is often back before the outcomes of the last handled events are stored and their messages acked.
func TestRetakenLeaseRunsNoHandledEventAgain(t *testing.T) {
	bubble(t, func(t *testing.T, e *env) {
		outcomes, err := e.js.Stream(t.Context(), e.OutcomesStream())
		if err != nil {
			t.Fatal(err)
		}
		storeOutcomesUpTo := func(bytes int32) {
			cfg := outcomes.CachedInfo().Config
			cfg.MaxMsgSize = bytes
			if _, err := e.js.UpdateStream(t.Context(), cfg); err != nil {
				t.Fatal(err)
			}
		}
		r := newRuns()
		events := []mesh.Event{e.eventOf("O-1"), e.eventOf("O-1"), e.eventOf("O-1")}
		e.handle(withoutAckWait(inOrder(r.around(func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			if d.ID == events[2].ID && !d.Redelivered {
				<-ctx.Done()
			}
			return ctx.Err()
		}))))
		e.awaitPull("orders")
		storeOutcomesUpTo(1)
		for _, ev := range events {
			e.publish(ev)
		}
		events = append(events, e.eventOf("O-1"))
		last := e.publish(events[3])
		await(t, "two handled, one running and one waiting event", func() bool {
			return r.started(events[2]) == 1 && e.durable("orders").NumAckPending == 4
		})

		e.empty("KV_" + e.FailuresBucket()) // ends the lease
		await(t, "the recall", func() bool { return e.durable("orders").NumRedelivered >= 2 })
		storeOutcomesUpTo(-1)
		e.awaitSettled("orders", last)
		r.awaitInOrder(t, events)
	})
}
