//go:build full

package handlers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A batchWay makes a subscription with HandleBatch, for pgx or database/sql.
type batchWay func(fn func(context.Context, anydriver.Conn, mesh.Batch[int]) error) mesh.Subscription

func pgxBatches(db outbox.Beginner) batchWay {
	return func(fn func(context.Context, anydriver.Conn, mesh.Batch[int]) error) mesh.Subscription {
		return outbox.HandleBatch(outbox.New(db), mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(ctx context.Context, tx pgx.Tx, b mesh.Batch[int]) error {
			return fn(ctx, anydriver.Pgx{DB: tx}, b)
		})
	}
}

func eachBatchWay(t *testing.T, test func(*testing.T, *meshtest.Env, batchWay)) {
	t.Run("pgx", func(t *testing.T) {
		t.Parallel()
		env := fixture.WithEffects(t)
		test(t, env, pgxBatches(env.Pool))
	})
	t.Run("sql", func(t *testing.T) {
		t.Parallel()
		env := fixture.WithEffects(t)
		db := (&fixture.SQLDriver{Name: "pq"}).On(t, env)
		test(t, env, func(fn func(context.Context, anydriver.Conn, mesh.Batch[int]) error) mesh.Subscription {
			return outbox.HandleBatch(outbox.NewSQL(db), mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(ctx context.Context, tx *sql.Tx, b mesh.Batch[int]) error {
				return fn(ctx, anydriver.SQL{DB: tx}, b)
			})
		})
	})
}

func insertEffects(ctx context.Context, tx anydriver.Conn, b mesh.Batch[int]) error {
	for _, d := range b {
		if _, err := tx.Exec(ctx, `insert into effect values ($1, $2)`, d.ID, fmt.Sprint(d.Data)); err != nil {
			return err
		}
	}
	return nil
}

func requireEffects(t *testing.T, env *meshtest.Env, want string) {
	t.Helper()
	if got := scan[string](t, env, `select coalesce(string_agg(what, ' ' order by what::int), '') from effect`); got != want {
		t.Errorf("the effects are %q, want %q", got, want)
	}
}

func TestBatchGetsOnlyEventsWithoutANote(t *testing.T) {
	t.Parallel()
	eachBatchWay(t, func(t *testing.T, env *meshtest.Env, once batchWay) {
		var log fixture.BatchLog
		m, _ := env.Handle(fixture.InFullBatches(4, once(func(ctx context.Context, tx anydriver.Conn, b mesh.Batch[int]) error {
			log.Add(b)
			return insertEffects(ctx, tx, b)
		})))
		env.Relay(outbox.RelayConfig{})
		events := fixture.CountedEvents(6)
		events[0].AggregateID = "O-999"
		events[0].IdempotencyKey = "NULL"
		first := env.Write(events[:4]...)
		env.AwaitCount(outbox.StatusDispatched, 4)
		if n := scan[int](t, env, `select count(distinct (xmin::text, cmin::text)) from mesh.inbox`); n != 1 {
			t.Errorf("%d statements wrote the notes, want 1", n)
		}
		for _, w := range first { // a batch of nothing new
			fixture.DeliverAgain(t, env, m, w.Row.Event)
		}
		fixture.AwaitAcked(t, env, "orders", 8)
		later := env.Write(events[4:]...) // a batch with one old event, and one new event twice
		fixture.DeliverAgain(t, env, m, first[0].Row.Event)
		fixture.DeliverAgain(t, env, m, later[0].Row.Event)
		fixture.AwaitAcked(t, env, "orders", 12)
		if got, want := log.String(), "[[1 2 3 0] [4 5]]"; got != want {
			t.Errorf("the calls were %s, want %s, sorted by aggregate", got, want)
		}
		requireEffects(t, env, "0 1 2 3 4 5")
	})
}

//test:race
func TestFailedEventOfABatchLeavesNoEffect(t *testing.T) {
	t.Parallel()
	for want, fail := range map[string]func(context.Context, anydriver.Conn, mesh.BatchDelivery[int]) error{
		"failed alone": func(_ context.Context, _ anydriver.Conn, d mesh.BatchDelivery[int]) error {
			d.Fail(errors.New("failed alone"))
			return nil
		},
		"division by zero": func(ctx context.Context, tx anydriver.Conn, d mesh.BatchDelivery[int]) error {
			_, err := tx.Exec(ctx, `select 1/0`) // the statements of the later events now fail too
			d.Fail(err)
			return nil
		},
		"handler_panic": func(context.Context, anydriver.Conn, mesh.BatchDelivery[int]) error { panic("no") },
		"commit the batch's transaction": func(ctx context.Context, tx anydriver.Conn, _ mesh.BatchDelivery[int]) error {
			_, err := tx.Exec(ctx, `insert into checked_late values (1), (1)`)
			return err
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			eachBatchWay(t, func(t *testing.T, env *meshtest.Env, once batchWay) {
				exec(t, env, `create table checked_late (n int unique deferrable initially deferred)`)
				env.Handle(fixture.InFullBatches(6, once(func(ctx context.Context, tx anydriver.Conn, b mesh.Batch[int]) error {
					for i, d := range b {
						d.Fail(insertEffects(ctx, tx, b[i:i+1]))
						if d.Data == 2 {
							if err := fail(ctx, tx, d); err != nil {
								return err
							}
						}
					}
					return nil
				})))
				env.Relay(outbox.RelayConfig{})
				fixture.AwaitOnlyFailure(t, env, env.Write(fixture.CountedEvents(6)...), 2, want)
				requireEffects(t, env, "0 1 3 4 5")
				if fixture.InboxNotes(t, env) != 5 {
					t.Errorf("%d notes, want 5", fixture.InboxNotes(t, env))
				}
			})
		})
	}
}

// Two batches have the same events in opposite orders. A trigger lets both take their first note before either goes on,
// unless one already waits for the other.
//
//test:race
func TestOverlappingBatchesDoNotDeadlock(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	exec(t, env, `
		create function wait_for_test() returns trigger language plpgsql as $$ begin
			if current_setting('test.noted', true) = 'yes' then perform pg_advisory_xact_lock_shared(7); end if;
			perform set_config('test.noted', 'yes', true);
			return new;
		end $$;
		create trigger wait_for_test before insert on mesh.inbox for each row execute function wait_for_test()`)
	gate, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer gate.Rollback(context.Background())
	if _, err := gate.Exec(t.Context(), `select pg_advisory_xact_lock(7)`); err != nil {
		t.Fatal(err)
	}
	pool := pgtest.Reopen(t, env.Pool, func(*pgx.ConnConfig) {})
	m, _ := env.Handle(fixture.InFullBatches(4, pgxBatches(pool)(insertEffects)))
	awaitBlocked := func(n int) {
		meshtest.Await(t, fmt.Sprint(n, " batches to wait for a lock"), func() bool {
			return scan[int](t, env, `select count(*) from pg_stat_activity
				where datname = current_database() and wait_event_type = 'Lock' and query like '%unnest%' and query like '%inbox%'`) == n
		})
	}
	env.Relay(outbox.RelayConfig{})
	written := env.Write(fixture.CountedEvents(4)...)
	awaitBlocked(1)
	for _, w := range slices.Backward(written) {
		fixture.DeliverAgain(t, env, m, w.Row.Event)
	}
	awaitBlocked(2)
	gate.Rollback(t.Context())
	fixture.AwaitAcked(t, env, "orders", 8)
	requireEffects(t, env, "0 1 2 3")
	promtest.Await(t, engine.Of(m).Collector(), map[string]float64{`jetmesh_handler_batch_splits_total{subscription="orders"}`: 0})
}

func TestBatchNeedsOnlyTheGrantsOfOnce(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	role := scan[string](t, env, `select 'app_' || md5(current_database())`)
	exec(t, env, fmt.Sprintf(`create role %s; grant usage on schema mesh to %[1]s; grant insert on mesh.inbox, effect to %[1]s`, role))
	t.Cleanup(func() { env.Pool.Exec(context.Background(), fmt.Sprintf(`drop owned by %s; drop role %[1]s`, role)) })
	pool := pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) {
		c.RuntimeParams["role"] = role
		c.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol
	})
	events := fixture.CountedEvents(6)
	events[5].IdempotencyKey = "handled"
	exec(t, env, `insert into mesh.inbox (subscription, consumer, event_type, key, event_id) values ('orders', 'orders', 'order.created', 'handled', '')`)
	env.Handle(fixture.InFullBatches(3, pgxBatches(pool)(insertEffects)))
	env.Relay(outbox.RelayConfig{})
	fixture.AwaitOnlyFailure(t, env, env.Write(events...), -1, "")
	requireEffects(t, env, "0 1 2 3 4")
}

func TestBatchCancelledAtShutdownIsHandedBackUnsplit(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Mesh.DrainTimeout = time.Millisecond
	var running atomic.Bool
	m, stop := env.Handle(fixture.InFullBatches(2, pgxBatches(env.Pool)(func(ctx context.Context, tx anydriver.Conn, b mesh.Batch[int]) error {
		err := insertEffects(ctx, tx, b)
		running.Store(true)
		<-ctx.Done()
		return errors.Join(err, ctx.Err())
	})))
	env.Relay(outbox.RelayConfig{})
	env.Write(fixture.CountedEvents(2)...)
	meshtest.Await(t, "the handler to run", running.Load)
	stop()
	promtest.Await(t, engine.Of(m).Collector(), map[string]float64{
		`jetmesh_handler_outcomes_total{event_type="*",outcome="uncounted",subscription="orders"}`: 2,
		`jetmesh_handler_batch_splits_total{subscription="orders"}`:                                0,
	})
	requireEffects(t, env, "")
}

type refusingDB struct {
	outbox.Beginner
	begins *atomic.Int64
}

func (db refusingDB) Begin(ctx context.Context) (pgx.Tx, error) {
	if !handlerdb.WantsOwnTransaction(ctx) { // unlike that of the mark
		db.begins.Add(1)
	}
	panic("the wrapper is broken") // after an error, the batch would wait for its database
}

func TestBatchWithoutADatabaseIsNotSplit(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	db := refusingDB{env.Pool, new(atomic.Int64)}
	env.Handle(fixture.InFullBatches(4, pgxBatches(db)(insertEffects)))
	env.Relay(outbox.RelayConfig{})
	env.Write(fixture.CountedEvents(4)...)
	env.AwaitCount(outbox.StatusFailed, 4)
	if db.begins.Load() != 1 {
		t.Errorf("%d transactions were tried, want 1", db.begins.Load())
	}
}
