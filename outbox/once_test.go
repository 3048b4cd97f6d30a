package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEventDeliveredAgainHasNoSecondEffect(t *testing.T) {
	t.Parallel()
	noKey, withKey := meshtest.Event("orders"), fixture.Keyed("k:1")
	for name, e := range map[string]mesh.Event{"by its key": withKey, "by its id": noKey} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := fixture.WithEffects(t)
			var runs atomic.Int64
			m, _ := env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
				runs.Add(1)
				return fixture.Effect(ctx, tx, d)
			}))
			env.Relay(outbox.RelayConfig{})
			w := env.Write(e)[0].Row
			env.AwaitStatus(w.ID, outbox.StatusDispatched)
			fixture.DeliverAgain(t, env, m, w.Event)
			fixture.DeliverAgain(t, env, m, w.Event)
			fixture.AwaitAcked(t, env, "orders", 3)
			if n := fixture.EffectsOf(t, env, w.ID); n != 1 || runs.Load() != 1 || fixture.InboxNotes(t, env) != 1 {
				t.Errorf("%d effects of %d runs, %d notes", n, runs.Load(), fixture.InboxNotes(t, env))
			}
			if rec, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", w.ID); err != nil || rec != nil {
				t.Errorf("a redelivery that found the note left the record %+v, error %v", rec, err)
			}
		})
	}
}

func TestCommitWhoseAnswerIsLostIsFoundByTheRetry(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	var runs atomic.Int64
	lost := fixture.FlakyPool{Pool: env.Pool, Committed: func() error {
		if runs.Load() == 1 {
			runs.Add(10)
			return errors.New("unexpected EOF")
		}
		return nil
	}}
	env.Handle(fixture.QuickRetries(outbox.Handle(outbox.New(lost), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		runs.Add(1)
		return fixture.Effect(ctx, tx, d)
	})))
	env.Relay(outbox.RelayConfig{})
	id := env.Write(fixture.Keyed("k"))[0].Row.ID
	row := env.AwaitStatus(id, outbox.StatusDispatched)
	if n := fixture.EffectsOf(t, env, id); n != 1 || runs.Load() != 11 || row.RetryCount != 1 {
		t.Errorf("%d effects of %d runs, row %+v", n, runs.Load()-10, row)
	}
}

func ExampleHandle() {
	var pool *pgxpool.Pool // of the service's database
	type order struct{ Total int }
	created := mesh.Topic[order]{Type: "order.created", AggregateType: "order"}
	reserved := mesh.Topic[order]{Type: "order.reserved", AggregateType: "order"}

	box := outbox.New(pool)
	sub := outbox.Handle(box, created.Subscriber("stock", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[order]) error {
		if _, err := tx.Exec(ctx, `update stock set reserved = reserved + $1`, d.Data.Total); err != nil {
			return err
		}
		_, err := box.Publish(ctx, tx, reserved.New(d.AggregateID, d.Data))
		return err // nil: reserved, published and noted, all in one commit
	})
	fmt.Println(sub.Name)
	// Output: stock
}
