//go:build full

package outboxtest_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/testkit/fataltest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

func TestSettleWaitsForDueEvents(t *testing.T) {
	t.Parallel()
	spy := &fataltest.T{TB: t}
	env, past := outboxtest.New(spy, outboxtest.Config{}), time.Now().Add(-time.Second)
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "due"), succeed))
	env.Write(mesh.Event{Consumer: "mail", Type: "due", NotBefore: time.Now().Add(time.Hour)})
	env.Write(mesh.Event{Consumer: "mail", Type: "due", IdempotencyKey: "taken", NotBefore: past})
	env.Write(mesh.Event{Consumer: "stock", Type: "other", IdempotencyKey: "taken"})
	for range 3 {
		id := env.Write(mesh.Event{Consumer: "mail", Type: "due", NotBefore: past})
		foreign := env.Write(mesh.Event{Consumer: "stock", Type: "due", NotBefore: past})
		env.Settle()
		env.RequireHandled(id)
		env.Event(foreign)
	}

	id := env.Write(mesh.Event{Consumer: "mail", Type: "due", NotBefore: time.Now().Add(time.Hour)})
	tx, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background())
	if _, err := outbox.Write(t.Context(), tx, mesh.Event{ID: id, Consumer: "mail", Type: "due", AggregateType: "a", AggregateID: "1", Payload: []byte("1")}); err != nil {
		t.Fatal(err)
	}
	if err := outbox.DefaultSchema.Reschedule(t.Context(), env.Pool, id, past); err != nil {
		t.Fatal(err)
	}
	env.Timeout = 100 * time.Millisecond
	spy.Fails("1 scheduled events are due", env.Settle)
}

func TestAdvanceMakesEventsDueInTheirOrder(t *testing.T) {
	t.Parallel()
	spy := &fataltest.T{TB: t}
	env := outboxtest.New(spy, outboxtest.Config{Schema: "other"})
	var mu sync.Mutex
	var got string
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d delivery) error {
		mu.Lock()
		defer mu.Unlock()
		got += d.Type
		return nil
	})
	sub.Ordered = true
	env.Handle(sub)
	for _, e := range []struct {
		name  string
		hours time.Duration
	}{{"d", 9000}, {"c", 5}, {"b", 2}, {"a", 1}} {
		env.Write(mesh.Event{Consumer: "mail", Type: e.name, NotBefore: time.Now().Add(e.hours * time.Hour)})
	}
	for _, step := range []struct {
		by   time.Duration
		want string
	}{{0, ""}, {3 * time.Hour, "ab"}, {3 * time.Hour, "abc"}, {100 * 365 * 24 * time.Hour, "abcd"}} {
		env.Advance(step.by)
		env.Settle()
		mu.Lock()
		if got != step.want {
			t.Errorf("after another %s: handled %q, want %q", step.by, got, step.want)
		}
		mu.Unlock()
	}
	spy.Fails("negative", func() { env.Advance(-time.Second) })
}
