package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// effects is a mesh whose database has a table for what handlers do.
func effects(t *testing.T) *meshtest.Env {
	t.Helper()
	env := meshtest.New(t)
	effectTable(t, env)
	return env
}

func effectTable(t *testing.T, env *meshtest.Env) {
	t.Helper()
	exec(t, env, `create table effect (event text not null, what text not null)`)
}

func effect(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
	_, err := tx.Exec(ctx, `insert into effect values ($1, $2)`, d.ID, d.Subscription)
	return err
}

func effectsOf(t *testing.T, env *meshtest.Env, id string) int {
	t.Helper()
	return scan[int](t, env, `select count(*) from effect where event = $1`, id)
}

func notes(t *testing.T, env *meshtest.Env) int {
	t.Helper()
	return scan[int](t, env, `select count(*) from mesh.inbox`)
}

var copies atomic.Int64

// again delivers an event another time, as a relay does that does not know of the first.
func again(t *testing.T, env *meshtest.Env, m *mesh.Mesh, e mesh.Event) {
	t.Helper()
	e.Source = scan[string](t, env, `select source_id::text from mesh.meta`)
	msg := e.Message(m.Names.EventSubject(e.Consumer, e.Type), fmt.Sprintf("copy-%d", copies.Add(1)))
	if _, err := m.JetStream().PublishMsg(t.Context(), msg); err != nil {
		t.Fatal(err)
	}
}

// quick is a subscription that retries at once.
func quick(sub mesh.Subscription) mesh.Subscription {
	sub.Backoff.Base = time.Millisecond
	sub.Backoff.Cap = time.Millisecond
	return sub
}

// awaitAcked waits until a subscription has nothing to do.
func awaitAcked(t *testing.T, env *meshtest.Env, subscription string, delivered uint64) {
	t.Helper()
	js := relayJetStream(t, env.NC)
	meshtest.Await(t, fmt.Sprintf("%d messages to be acked", delivered), func() bool {
		info, err := js.ConsumerInfo("MESH_EVENTS", "own_"+subscription)
		return err == nil && info.NumPending == 0 && info.NumAckPending == 0 && info.AckFloor.Stream >= delivered
	})
}

func TestEventDeliveredAgainHasNoSecondEffect(t *testing.T) {
	t.Parallel()
	noKey, withKey := meshtest.Event("orders"), keyed("k:1")
	for name, e := range map[string]mesh.Event{"by its key": withKey, "by its id": noKey} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := effects(t)
			var runs atomic.Int64
			m, _ := env.Handle(outbox.OnceRaw(env.Pool, "orders", mesh.AnyType, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
				runs.Add(1)
				return effect(ctx, tx, d)
			}))
			env.Relay(outbox.RelayConfig{})
			w := env.Write(e)[0].Row
			env.AwaitStatus(w.ID, outbox.StatusDispatched)
			again(t, env, m, w.Event)
			again(t, env, m, w.Event)
			awaitAcked(t, env, "orders", 3)
			if n := effectsOf(t, env, w.ID); n != 1 || runs.Load() != 1 || notes(t, env) != 1 {
				t.Errorf("%d effects of %d runs, %d notes", n, runs.Load(), notes(t, env))
			}
			if rec, _, err := m.Record(t.Context(), "orders", w.ID); err != nil || rec != nil {
				t.Errorf("a redelivery that found the note left the record %+v, error %v", rec, err)
			}
		})
	}
}

// flaky is a pool that commits and loses the answer.
type flaky struct {
	*pgxpool.Pool
	committed func() error
}

func (f flaky) Begin(ctx context.Context) (pgx.Tx, error) {
	tx, err := f.Pool.Begin(ctx)
	return flakyTx{tx, f.committed}, err
}

type flakyTx struct {
	pgx.Tx
	committed func() error
}

func (f flakyTx) Commit(ctx context.Context) error {
	if err := f.Tx.Commit(ctx); err != nil {
		return err
	}
	return f.committed()
}

func TestCommitWhoseAnswerIsLostIsFoundByTheRetry(t *testing.T) {
	t.Parallel()
	env := effects(t)
	var runs atomic.Int64
	lost := flaky{env.Pool, func() error {
		if runs.Load() == 1 {
			runs.Add(10)
			return errors.New("unexpected EOF")
		}
		return nil
	}}
	env.Handle(quick(outbox.OnceRaw(lost, "orders", mesh.AnyType, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		runs.Add(1)
		return effect(ctx, tx, d)
	})))
	env.Relay(outbox.RelayConfig{})
	id := env.Write(keyed("k"))[0].Row.ID
	row := env.AwaitStatus(id, outbox.StatusDispatched)
	if n := effectsOf(t, env, id); n != 1 || runs.Load() != 11 || row.RetryCount != 1 {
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
