//go:build full

package delivery

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Postgres knows that next to no row is pending and that most statements concern few rows; what it guesses wrong makes it read
// the whole table, again and again, and every event wait for that.
//
//test:slow
func TestRelayFindsItsRowsByIndexesInALargeOutbox(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	pgtest.Fill(t, env.Pool, 100_000, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, settled_at, published_at)
		select lpad(to_hex(i), 32, '0')::uuid, 'orders', 'order.created', 'order', 'O-' || i, convert_to(repeat('x', 300), 'UTF8'), 'application/json', '', 'dispatched', now(), now()
		from generate_series($1::int, $2::int) i`)
	exec(t, env, `insert into mesh.outbox_attempt select id, 0, 1, 'here', now(), 1, 'handler_error', 'no' from mesh.outbox`)
	exec(t, env, `insert into mesh.inbox select 'orders', 'orders', 'order.created', '#' || id, id, now() from mesh.outbox`)
	exec(t, env, `update mesh.meta set relay_low = 100001`) // as after a sweep
	exec(t, env, `vacuum analyze mesh.outbox, mesh.outbox_attempt, mesh.inbox`)
	scans := func() int { return env.TableScans("outbox", "outbox_attempt", "inbox") }
	before := scans()

	_, stopRelay := env.Relay(outbox.RelayConfig{PollInterval: 50 * time.Millisecond, ClaimTimeout: time.Second})
	no := errors.New("no")
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "bad" {
			return no
		}
		return nil
	})
	sub.MaxAttempts = 1
	sub.Backoff = mesh.Backoff{Base: 10 * time.Millisecond, Cap: 10 * time.Millisecond}
	m, stopHandlers := env.Handle(sub)
	bad, nobodys := meshtest.Event("orders"), meshtest.Event("absent")
	bad.AggregateID = "bad"
	written := env.Write(bad, nobodys)
	held, err := env.Pool.Begin(t.Context()) // while it is open, nobody knows what becomes of the numbers left out
	if err != nil {
		t.Fatal(err)
	}
	late, err := outbox.New(nil).Write(t.Context(), held, fixture.Apart("orders"))
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
			if _, err := outbox.New(nil).Write(t.Context(), tx, meshtest.Event("orders")); err != nil {
				return err
			}
			return no
		})
		if !errors.Is(err, no) {
			t.Fatal(err)
		}
		env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	}
	if err := held.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(late[0].Row.ID, outbox.StatusDispatched)
	env.AwaitStatus(written[0].Row.ID, outbox.StatusFailed)
	op := operator.Operator{DB: env.Pool, Mesh: m}
	meshtest.Await(t, "the event to fail again after a replay", func() bool {
		_, err := op.Replay(t.Context(), written[0].Row.ID, operator.Action{By: "test"})
		return err == nil
	})
	stopHandlers()
	stopRelay()
	if n := scans() - before; n != 0 {
		t.Errorf("a whole table was read %d times", n)
	}
}
