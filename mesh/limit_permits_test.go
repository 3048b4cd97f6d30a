//go:build full

package mesh_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

func (e *env) skip(events []mesh.Event) {
	e.t.Helper()
	operator := engine.Of(e.mesh(mesh.Config{})).Ledger
	for _, ev := range events {
		rec := &meshtype.Record{Subscription: "orders", EventID: ev.ID, Source: ev.Source, Generation: 1, Status: meshtype.RecordSkipped}
		if err := operator.Decide(e.t.Context(), rec, 0); err != nil {
			e.t.Fatal(err)
		}
	}
}

// The rate allows one start in this test, which must go to the last event.
func TestOnlyAHandlerThatStartsUsesUpTheRate(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"before delivery", "while they wait"} {
		t.Run("skipped "+when, func(t *testing.T) {
			t.Parallel()
			e := start(t)
			h, fn := script()
			sub := withoutAckWait(orders(fn))
			sub.Concurrency = 16
			sub.Limit = mesh.Limit{Concurrency: 1, Rate: 1, Per: time.Hour}
			limit := "$KV." + e.FloorsBucket() + ".limit.orders"
			e.publishRaw(limit, nil, []byte(`{"queue":[{"id":"other","running":1,"seen":"`+time.Now().UTC().Format(time.RFC3339)+`"}]}`))
			skipped := e.publishMany(5, "orders")
			unknown := e.event("orders")
			unknown.Type = "order.unknown"
			e.publish(unknown)
			if when == "before delivery" {
				e.skip(skipped)
			}
			p := e.handle(sub)
			if when == "while they wait" {
				await(t, "the events to wait for the limit", func() bool { return probe(p.Mesh).AwaitingLimit() == len(skipped) })
				e.skip(skipped)
				await(t, "the process to learn of it", func() bool { return probe(p.Mesh).KnowsDecision("orders", skipped[len(skipped)-1].ID) })
			}
			e.publishRaw(limit, nil, []byte(`{}`))
			e.awaitSettled("orders", uint64(len(skipped)+1))
			last := e.event("orders")
			e.publish(last)
			if d := receive(t, "the last event", h.calls); d.ID != last.ID {
				t.Errorf("a skipped event was handled")
			}
		})
	}
}

func TestDistantProcessPassesItsSlotsOnWithoutAskingNATS(t *testing.T) {
	t.Parallel()
	e := start(t)
	const events = 150
	e.publishAtOnce(events, func(int) mesh.Event { return e.event("orders") })
	writes, err := e.js.Conn().SubscribeSync("$KV." + e.FloorsBucket() + ".limit.orders")
	if err != nil {
		t.Fatal(err)
	}
	var running atomic.Int64
	sub := withoutAckWait(orders(func(context.Context, mesh.Delivery[[]byte]) error {
		defer running.Add(-1)
		if running.Add(1) > 3 {
			t.Error("more than 3 handlers run")
		}
		time.Sleep(time.Millisecond)
		return nil
	}))
	sub.Limit.Concurrency = 3
	sub.Concurrency = events
	e.handleOn(e.distant(30*time.Millisecond), sub)
	e.awaitSettled("orders", events)
	n := 0
	for idle := false; !idle; n++ {
		msg, err := writes.NextMsg(patience)
		if err != nil {
			t.Fatal("the slots were not given back: ", err)
		}
		idle = !strings.Contains(string(msg.Data), "running")
	}
	if n >= events/3 {
		t.Errorf("%d writes for %d events", n, events)
	}
}

// A process that keeps its slots busy must not keep them for ever.
func TestBusyProcessYieldsItsSlot(t *testing.T) {
	t.Parallel()
	e := start(t)
	busy := withoutAckWait(orders(func(context.Context, mesh.Delivery[[]byte]) error {
		time.Sleep(soon)
		return mesh.Postpone(0, errBoom)
	}))
	busy.Limit.Concurrency = 1
	busy.Concurrency = 2
	e.publishAtOnce(20, func(int) mesh.Event {
		ev := e.event("orders")
		ev.Source = "" // without a row, NATS redelivers it
		return ev
	})
	p := e.handle(busy)
	await(t, "the first process to be busy", func() bool { return probe(p.Mesh).Taken() > 6 })
	h, fn := script()
	other := withoutAckWait(orders(fn))
	other.Limit = busy.Limit
	e.handle(other)
	receive(t, "a handler in the other process", h.calls)
}

func TestProcessThatGetsNoSlotHandsItsEventsBack(t *testing.T) {
	bubble(t, func(t *testing.T, e *env) {
		g := newGate()
		defer close(g.open)
		sub := orders(g.handle)
		sub.Limit.Concurrency = 1
		sub.AckWait = ackWait
		e.publishMany(2, "orders")
		e.handle(sub)
		await(t, "the waiting event to be delivered again", func() bool { c := e.durable("orders"); return c != nil && c.NumRedelivered > 0 })
	})
}
