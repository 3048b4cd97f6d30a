//go:build full

package outbox_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func writeOrders(ctx context.Context, tx pgx.Tx, n int) error {
	_, err := outbox.New(nil).Write(ctx, tx, slices.Repeat([]mesh.Event{meshtest.Event("orders")}, n)...)
	return err
}

func TestInTxWithWriteTakesTwoRoundTrips(t *testing.T) {
	t.Parallel()
	ctx, direct := t.Context(), pgtest.Pool(t, meshtest.Migrate)
	if _, err := direct.Exec(ctx, `update mesh.meta set relay_asleep = true`); err != nil {
		t.Fatal(err)
	}
	none := func(pgx.Tx) error { return nil }
	cases := []struct {
		name            string
		first           func(pgx.Tx) error
		events          int
		want, described int64 // described: in the mode that asks for each statement's description first
	}{
		{"nothing", none, 0, 0, 0},
		{"one event", none, 1, 2, 3},
		{"many events", none, 20, 2, 3},
		{"after Exec", func(tx pgx.Tx) error { _, err := tx.Exec(ctx, `select $1::int;`, 1); return err }, 1, 3, 5},
		{"after Exec without arguments", func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `set transaction isolation level serializable`)
			return err
		}, 1, 3, 4},
		{"after QueryRow", func(tx pgx.Tx) error { return tx.QueryRow(ctx, `select 1`).Scan(nil) }, 1, 3, 5},
		{"after a batch", func(tx pgx.Tx) error {
			b := new(pgx.Batch)
			b.Queue(`select 1`)
			return tx.SendBatch(ctx, b).Close()
		}, 1, 3, 5},
	}
	written := 0
	check := func(t *testing.T, url string, mode pgx.QueryExecMode) {
		pool, trips := pgtest.CountTrips(t, url, mode)
		for _, c := range cases {
			for range 2 { // the first run prepares the statements
				trips.Store(0)
				if err := outbox.New(pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error {
					return errors.Join(c.first(tx), writeOrders(ctx, tx, c.events))
				}); err != nil {
					t.Fatalf("%v, %s: %v", mode, c.name, err)
				}
				written += c.events
			}
			if mode == pgx.QueryExecModeDescribeExec {
				c.want = c.described
			}
			if n := trips.Load(); n != c.want {
				t.Errorf("%v, %s: %d round trips, want %d", mode, c.name, n, c.want)
			}
		}
	}
	for mode := pgx.QueryExecModeCacheStatement; mode <= pgx.QueryExecModeSimpleProtocol; mode++ {
		check(t, direct.Config().ConnString(), mode)
	}
	t.Run("pgbouncer", func(t *testing.T) {
		bouncer := pgtest.Bouncer(t, direct.Config().ConnString(), 2)
		for mode := pgx.QueryExecModeCacheDescribe; mode <= pgx.QueryExecModeSimpleProtocol; mode++ {
			check(t, bouncer, mode)
		}
	})
	var n int
	if err := direct.QueryRow(ctx, `select count(*) from mesh.outbox`).Scan(&n); err != nil || n != written {
		t.Errorf("%d events, want %d; error %v", n, written, err)
	}
}

func TestOnceTakesTwoRoundTripsBesideTheHandlers(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	pool, trips := pgtest.CountTrips(t, env.Pool.Config().ConnString(), pgx.QueryExecModeCacheStatement)
	env.Handle(outbox.Handle(outbox.New(pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	env.Relay(outbox.RelayConfig{})
	var id string
	n := int64(math.MaxInt64)
	for try := 0; n > 3 && try < 30; try++ { // the first event prepares the statements, and others may meet a raise of the mark
		trips.Store(0)
		id = env.Write(meshtest.Event("orders"))[0].Row.ID
		env.AwaitStatus(id, outbox.StatusDispatched)
		n = trips.Load()
	}
	if done := fixture.EffectsOf(t, env, id); n != 3 || done != 1 {
		t.Errorf("%d round trips with %d statements of the handler, want 3 with 1", n, done)
	}
}

func TestInTxOnAConnectionCoversStatementsOnThatConnection(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	pool, trips := pgtest.CountTrips(t, pgtest.URL(t, meshtest.Migrate), pgx.QueryExecModeExec)
	conn, err := pool.Acquire(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	refused := errors.New("refused")
	if err := outbox.New(conn.Conn()).InTx(ctx, func(context.Context, pgx.Tx) error {
		if _, err := conn.Exec(ctx, `delete from mesh.meta`); err != nil {
			return err
		}
		return refused
	}); err != refused {
		t.Fatal(err)
	}
	trips.Store(0)
	// Write needs the row that was deleted above.
	if err := outbox.New(conn).InTx(ctx, func(_ context.Context, tx pgx.Tx) error { return writeOrders(ctx, tx, 1) }); err != nil || trips.Load() != 3 {
		t.Errorf("%d round trips, want 3; error %v", trips.Load(), err)
	}
}

// A migration waits for the writer's lock on meta, and gets it between COMMIT and the wake-up.
func TestInTxSucceedsWhileItsWakeUpIsBlocked(t *testing.T) {
	t.Parallel()
	ctx, env := t.Context(), meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	pool, _ := pgtest.CountTrips(t, env.Pool.Config().ConnString(), pgx.QueryExecModeCacheStatement)
	migration, locked := fixture.Begin(t, env.Pool), make(chan error, 1)
	err := outbox.New(pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error {
		err := writeOrders(ctx, tx, 1)
		go func() { _, err := migration.Exec(ctx, `lock table mesh.meta`); locked <- err }()
		meshtest.Await(t, "the migration to wait", func() bool {
			return scan[bool](t, env, `select exists (select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock')`)
		})
		time.Sleep(outbox.AwakeFor) // from then on the wake-up reads meta again
		return err
	})
	if err := errors.Join(err, <-locked); err != nil || scan[int](t, env, `select count(*) from mesh.outbox`) != 1 {
		t.Fatalf("the event was not committed, or InTx failed: %v", err)
	}
	var limit string
	if err := pool.QueryRow(ctx, `show lock_timeout`).Scan(&limit); err != nil || limit != "0" || pool.Stat().NewConnsCount() != 1 {
		t.Errorf("lock_timeout is %q after %d connections; error %v", limit, pool.Stat().NewConnsCount(), err)
	}
}

// Planning takes several times as long as writing.
func TestPostgresReusesThePlansOfWrite(t *testing.T) {
	t.Parallel()
	pgtest.NeedVersion(t, 14, "the counts of plans")
	ctx := t.Context()
	tx := fixture.Begin(t, pgtest.Pool(t, meshtest.Migrate))
	for i := range 20 {
		if err := writeOrders(ctx, tx, 1+i%2); err != nil {
			t.Fatal(err)
		}
	}
	var planned int
	err := tx.QueryRow(ctx, `select max(custom_plans) from pg_prepared_statements`).Scan(&planned)
	if err != nil || planned != 5 {
		t.Errorf("a statement was planned %d times, want the 5 that Postgres always tries; error %v", planned, err)
	}
}
