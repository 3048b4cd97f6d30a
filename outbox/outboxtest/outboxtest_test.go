package outboxtest_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/testkit/fataltest"
	"jetmesh/internal/testkit/leaktest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

var migrated atomic.Int32

func TestMain(m *testing.M) {
	count := func(context.Context, string) error { migrated.Add(1); return nil }
	os.Exit(leaktest.Run(func() int { return outboxtest.Run(m, outboxtest.SQL(`create table note (id int primary key)`), count) }))
}

type delivery = mesh.Delivery[[]byte]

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
		return outbox.InTx(ctx, env.Pool, func(tx pgx.Tx) error {
			_, err := outbox.Write(ctx, tx, mesh.Event{Consumer: "mail", Type: "asked", AggregateType: "order", AggregateID: "7", Payload: []byte(`[7]`)})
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

func TestFailuresSayWhatTheOutboxHolds(t *testing.T) {
	t.Parallel()
	spy := &fataltest.T{TB: t}
	env := outboxtest.New(spy, outboxtest.Config{RealDelays: true})
	slow := mesh.Handle(mesh.RawRoute("mail", "sent"), func(context.Context, delivery) error { return errors.New("busy") })
	slow.Backoff = mesh.Backoff{Base: time.Hour, Cap: time.Hour}
	env.Handle(slow, mesh.Tap("audit", mesh.Handle(mesh.RawRoute("mail", "sent"), func(context.Context, delivery) error { return mesh.Permanent(errors.New("disk full")) })))
	id := env.Write(mesh.Event{Consumer: "mail", Type: "sent", MaxRetries: mesh.NoRetries})
	spy.Fails("sent for mail (test 1): pending", func() { env.RequireExhausted(id, "") })
	env.Settle()
	spy.Fails("exhausted at attempt 1 with handler_error: busy", func() { env.RequireHandled(id) })
	spy.Fails(`exhausted event with "gone"`, func() { env.RequireExhausted(id, "gone") })
	spy.Fails("0 events match {Type: snet}, want 1\nevents in the outbox: 1\n  sent for mail", func() { env.RequireEvent(outbox.Filter{Type: "snet"}) })
	env.RequireDeadLetters(1, "audit")
	spy.Fails("disk full", func() { env.RequireDeadLetters(0, "audit") })
	spy.Fails("no subscription is named", func() { env.RequireDeadLetters(0, "adit") })
	spy.Fails("consumer", func() { env.Write(mesh.Event{Type: "sent"}) })

	env.Handle(mesh.Handle(mesh.RawRoute("stock", "reserved"), nil))
	spy.Fails("is nil", env.Settle)

	env.Write(mesh.Event{Consumer: "mail", Type: "sent"})
	env.Timeout = 100 * time.Millisecond
	spy.Fails("1 of 2 events are not settled", env.Settle)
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
