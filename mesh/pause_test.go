//go:build full

package mesh_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

// A pause holds deliveries, over a restart of the process and over a durable that is made again, and ends when an operator says so.
//
//test:race
func TestPauseHoldsDeliveriesUntilResumed(t *testing.T) {
	t.Parallel()
	e := start(t)
	got := make(chan string, 16)
	sub := func() mesh.Subscription {
		return orders(func(_ context.Context, d mesh.Delivery[[]byte]) error { got <- d.ID; return nil })
	}
	first := e.handle(sub())
	before := e.event("orders")
	seq := e.publish(before)
	if id := receive(t, "a delivery", got); id != before.ID {
		t.Fatalf("delivered %s", id)
	}
	e.awaitSettled("orders", seq) // so that the checkpoint of the pause has it
	op := e.mesh(mesh.Config{})
	until := time.Now().Add(time.Hour)
	s, err := engine.Of(op).Registry.PauseSubscription(t.Context(), "orders", until, "")
	if err != nil || s.Durable == nil || !s.Durable.Paused || !s.Durable.PausedUntil.Equal(until) {
		t.Fatalf("pause: %+v, %v", s, err)
	}
	held := e.event("orders")
	e.publish(held)
	first.stop()

	// The durable is lost, and another process makes it again.
	if err := e.js.DeleteConsumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders")); err != nil {
		t.Fatal(err)
	}
	e.handle(sub())
	await(t, "the durable to be there again, and paused", func() bool {
		s, err := engine.Of(op).Registry.Subscription(t.Context(), "orders")
		return err == nil && s.Durable != nil && s.Durable.Paused && s.Durable.Waiting > 0 && s.Durable.Pending == 1
	})
	select {
	case id := <-got:
		t.Fatalf("%s was delivered in the pause", id)
	default:
	}
	if s, err = engine.Of(op).Registry.ResumeSubscription(t.Context(), "orders"); err != nil || s.Durable.Paused || !s.Durable.PausedUntil.IsZero() {
		t.Fatalf("resume: %+v, %v", s.Durable, err)
	}
	if id := receive(t, "the delivery that was held", got); id != held.ID {
		t.Errorf("delivered %s", id)
	}
}

// A process that ended between checkpoint and durable leaves two that disagree: the checkpoint decides.
func TestDurableFollowsThePauseOfItsCheckpoint(t *testing.T) {
	t.Parallel()
	e := start(t)
	got := make(chan string, 16)
	e.handle(orders(func(_ context.Context, d mesh.Delivery[[]byte]) error { got <- d.ID; return nil }))
	op := e.mesh(mesh.Config{})
	until := time.Now().Add(time.Hour).UTC()
	meshtest.Await(t, "the durable to be there, and paused", func() bool {
		_, err := engine.Of(op).Registry.PauseSubscription(t.Context(), "orders", until, "")
		if err != nil && !errors.Is(err, mesh.ErrNoSubscription) {
			t.Fatal(err)
		}
		return err == nil
	})
	paused := func(want bool) {
		t.Helper()
		if err := engine.Of(op).Registry.ReconcilePauses(t.Context()); err != nil {
			t.Fatal(err)
		}
		s, err := engine.Of(op).Registry.Subscription(t.Context(), "orders")
		if err != nil || s.Durable.Paused != want || want && !s.Durable.PausedUntil.Equal(until) {
			t.Fatalf("paused, wanted: %t: %+v, %v", want, s.Durable, err)
		}
	}
	if _, err := e.js.ResumeConsumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders")); err != nil {
		t.Fatal(err)
	}
	paused(true)
	if _, err := e.js.PauseConsumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders"), until.Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	paused(true)
	if _, err := engine.Of(op).Registry.ResumeSubscription(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	if _, err := e.js.PauseConsumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders"), until); err != nil {
		t.Fatal(err)
	}
	paused(false)
	ev := e.event("orders")
	e.publish(ev)
	if id := receive(t, "a delivery", got); id != ev.ID {
		t.Errorf("delivered %s", id)
	}
}

func TestPauseRefusesBadInput(t *testing.T) {
	t.Parallel()
	e := start(t)
	m := e.mesh(mesh.Config{})
	for name, until := range map[string]time.Time{"past": time.Now().Add(-time.Minute), "never": {}, "too long": time.Now().Add(2 * meshtype.MaxPause)} {
		var field *mesh.FieldError
		if _, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "orders", until, ""); !errors.As(err, &field) || field.Field != "until" {
			t.Errorf("%s: got %v, want a FieldError for until", name, err)
		}
	}
	if _, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "nobody", time.Now().Add(time.Hour), ""); !errors.Is(err, mesh.ErrNoSubscription) {
		t.Errorf("unknown subscription: %v", err)
	}
	if _, err := engine.Of(m).Registry.ResumeSubscription(t.Context(), "nobody"); !errors.Is(err, mesh.ErrNoSubscription) {
		t.Errorf("unknown subscription: %v", err)
	}
}
