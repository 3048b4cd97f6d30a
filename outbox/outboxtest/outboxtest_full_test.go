//go:build full

package outboxtest_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

func succeed(context.Context, delivery) error { return nil }

func TestEachEnvIsEmptyAndMigrationsRunOnce(t *testing.T) {
	t.Parallel()
	for _, schema := range []outbox.Schema{"", "", "other"} {
		env := outboxtest.New(t, outboxtest.Config{Schema: schema})
		if _, err := env.Pool.Exec(t.Context(), `insert into note values (1)`); err != nil {
			t.Fatal(err)
		}
		env.Handle(mesh.Handle(mesh.RawRoute("mail", "sent"), succeed))
		env.Write(mesh.Event{Consumer: "mail", Type: "sent"})
		env.Settle()
		env.RequireHandled(env.RequireEvent(outbox.Filter{}).ID)
	}
	if migrated.Load() != 1 {
		t.Errorf("migrated %d times", migrated.Load())
	}
}

func TestSettleWaitsForRetriesTapsAndTheirEvents(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	var mended atomic.Bool
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "asked"), func(context.Context, delivery) error {
		if mended.Load() {
			return nil
		}
		return errors.New("no mail server")
	}))
	env.Handle(mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", "placed"), func(ctx context.Context, d delivery) error {
		if d.Attempt < 5 {
			return errors.New("not yet")
		}
		return outbox.New(env.Pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error {
			_, err := outbox.New(nil).Write(ctx, tx, mesh.Event{Consumer: "mail", Type: "asked", AggregateType: "order", AggregateID: "7", Payload: []byte(`[7]`)})
			return err
		})
	})))
	env.Write(mesh.Event{Consumer: "orders", Type: "placed"})
	unknown := env.Write(mesh.Event{Consumer: "mail", Type: "unknown"})
	foreign := env.Write(mesh.Event{Consumer: "stock", Type: "reserved"})
	env.Settle()

	asked := env.RequireEvent(outbox.Filter{Type: "asked"})
	if row := env.RequireExhausted(asked.ID, "no mail server"); row.RetryCount != 10 || outboxtest.Payload[[]int](env, asked)[0] != 7 {
		t.Errorf("exhausted: %+v; want RetryCount 10 and a payload that starts with 7", row)
	}
	env.RequireExhausted(unknown, mesh.CodeNoHandler)
	env.RequireEvent(outbox.Filter{Consumer: "stock", Status: outbox.StatusPending})

	mended.Store(true)
	env.Replay(asked.ID)
	env.Handle(mesh.Handle(mesh.RawRoute("stock", "reserved"), succeed))
	env.Settle()
	env.RequireHandled(asked.ID)
	env.RequireHandled(foreign)
}

// BenchmarkNew is the time until a test after the first can begin.
func BenchmarkNew(b *testing.B) {
	outboxtest.New(b, outboxtest.Config{})
	for b.Loop() {
		outboxtest.New(b, outboxtest.Config{})
	}
}

func TestPoolIsLargeEnoughForADefaultHandler(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	var warned atomic.Bool
	env.Logger = env.Logger.Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
		if strings.Contains(message, "every connection") {
			warned.Store(true)
		}
	}))
	env.Handle(outbox.Handle(env.Outbox, mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	env.Settle()
	if warned.Load() {
		t.Error("the mesh warns that the pool is too small")
	}
}
