//go:build full

package handlers

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/outbox/inbox"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/sqltx"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

type sqlHandler = func(context.Context, *sql.Tx, mesh.Delivery[[]byte]) error

func sqlEffect(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error {
	_, err := tx.ExecContext(ctx, `insert into effect values ($1, $2)`, d.ID, d.Subscription)
	return err
}

// sqlForms are the two clients for database/sql.
var sqlForms = map[string]func(*sql.DB, string, sqlHandler) mesh.Subscription{
	"SQL": func(db *sql.DB, consumer string, fn sqlHandler) mesh.Subscription {
		return fixture.QuickRetries(outbox.Handle(outbox.NewSQL(db), mesh.RawRoute(consumer, mesh.AnyType), fn))
	},
	"ORM": func(db *sql.DB, consumer string, fn sqlHandler) mesh.Subscription {
		box := outbox.NewORM(func(ctx context.Context) (*sql.Tx, error) { return db.BeginTx(ctx, nil) }, func(tx *sql.Tx) outbox.SQLTx { return tx })
		return fixture.QuickRetries(outbox.Handle(box, mesh.RawRoute(consumer, mesh.AnyType), fn))
	},
}

func TestSQLHandlersHaveOneEffect(t *testing.T) {
	fixture.EachSQLDriver(t, func(t *testing.T, driver *fixture.SQLDriver) {
		env := fixture.WithEffects(t)
		db := driver.On(t, env)
		env.Relay(outbox.RelayConfig{})
		for name, form := range sqlForms {
			consumer := strings.ToLower(name)
			var runs atomic.Int64
			env.Handle(form(db, consumer, func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error {
				if err := sqlEffect(ctx, tx, d); err != nil {
					return err
				}
				switch runs.Add(1) {
				case 1:
					return errors.New("no")
				case 2:
					panic("no")
				case 3:
					_, _ = tx.ExecContext(ctx, `select 1/0`)
				case 4:
					driver.LoseCommit(ctx, tx)
				}
				return nil
			}))
			id := env.Write(meshtest.Event(consumer))[0].Row.ID
			row := env.AwaitStatus(id, outbox.StatusDispatched)
			if n := fixture.EffectsOf(t, env, id); n != 1 || runs.Load() != 4 || row.Attempt != 5 {
				t.Errorf("%s: %d effects of %d runs in %d attempts, want 1 of 4 in 5", name, n, runs.Load(), row.Attempt)
			}
		}
		if n := scan[int](t, env, `select count(*) from mesh.outbox_attempt where error_message like '%return that error%'`); n != len(sqlForms) {
			t.Errorf("%d attempts name the ignored error, want one for each form", n)
		}
		// The subscriptions still run, and may borrow a connection for a moment. One that has leaked never returns.
		meshtest.Await(t, "all connections to be back in the pool", func() bool { return db.Stats().InUse == 0 })
	})
}

func TestOnceSQLRunThatMeetsAnotherCostsNoAttempt(t *testing.T) {
	fixture.EachSQLDriver(t, func(t *testing.T, driver *fixture.SQLDriver) {
		env := fixture.WithEffects(t)
		pgtest.Alter(t, env.Pool, "default_transaction_isolation = 'repeatable read'")
		started, end := make(chan struct{}, 2), make(chan struct{})
		m, _ := env.Handle(outbox.Handle(outbox.NewSQL(driver.On(t, env)), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error {
			started <- struct{}{}
			<-end
			return sqlEffect(ctx, tx, d)
		}))
		env.Relay(outbox.RelayConfig{})
		w := env.Write(fixture.Keyed("k"))[0].Row
		<-started
		fixture.DeliverAgain(t, env, m, w.Event)
		fixture.AwaitBlocked(t, env, `mesh".inbox`)
		close(end)
		fixture.AwaitAcked(t, env, "orders", 2)
		if rec, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", w.ID); err != nil || rec != nil || fixture.EffectsOf(t, env, w.ID) != 1 {
			t.Errorf("%d effects, record %+v, error %v; want 1 effect and no failure", fixture.EffectsOf(t, env, w.ID), rec, err)
		}
	})
}

// The warning comes after a wait that is longer than Timeout. The connection that then becomes free is broken.
func TestOnceSQLWaitsForAConnectionWithoutAnAttempt(t *testing.T) {
	fixture.EachSQLDriver(t, func(t *testing.T, driver *fixture.SQLDriver) {
		env := fixture.WithEffects(t)
		db := driver.On(t, env)
		db.SetMaxOpenConns(1)
		conn, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		sub := outbox.Handle(outbox.NewSQL(db), mesh.RawRoute("orders", mesh.AnyType), sqlEffect)
		sub.Timeout = 4 * time.Second
		log, _, _ := handleLogged(env, sub)
		env.Relay(outbox.RelayConfig{})
		env.Write(meshtest.Event("orders"))
		awaitExhausted(t, log)
		var pid int
		if err := conn.QueryRowContext(t.Context(), `select pg_backend_pid()`).Scan(&pid); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the session to end", func() bool {
			return scan[int](t, env, `select count(pg_terminate_backend(pid)) from pg_stat_activity where pid = $1`, pid) == 0
		})
		conn.Close()
		requireFirstAttempts(t, env, 1)
	})
}

// The retried events have failure records, which report their successes again without a run of the handler.
//
//test:slow
func TestSQLEffectsAfterAnUnnoticedRestoreAreHadAgain(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t) // an ordered subscriber would wait for `jetmesh recover`
	r := fixture.NewRestorable(t)
	elsewhere := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	fixture.EffectTable(t, elsewhere)
	var ran fixture.Runs
	retried := func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error {
		if ran.Add(d.ID) == 1 {
			return errors.New("not yet")
		}
		return sqlEffect(ctx, tx, d)
	}
	subs := func() (all []mesh.Subscription) {
		for _, driver := range []*fixture.SQLDriver{{Name: "pgx"}, {Name: "pq"}} {
			db := driver.Open(t, r.Server.URL("postgres"))
			all = append(all, sqlForms["SQL"](db, "sql-"+driver.Name, sqlEffect), sqlForms["ORM"](db, "orm-"+driver.Name, sqlEffect))
		}
		pq := &fixture.SQLDriver{Name: "pq"}
		return append(all, sqlForms["ORM"](pq.Open(t, r.Server.URL("postgres")), "retried", retried), sqlForms["ORM"](pq.On(t, elsewhere), "stock", sqlEffect))
	}
	ids := r.PublishAndStop(subs()...)
	r.BackUp()
	r.HandleAll(subs()[4])
	// Only the second report of the retried events reaches the relay.
	if err := fixture.RelayJetStream(t, r.NC).PurgeStream("MESH_OUTCOMES"); err != nil {
		t.Fatal(err)
	}
	r.HandleAll(subs()...)
	r.Restore()
	retriedIDs := ids[12:15]
	m, stop := r.Handle(subs()...)
	for _, id := range retriedIDs {
		row, _ := r.Row(id)
		fixture.DeliverAgain(t, r.Env, m, row.Event)
	}
	fixture.AwaitAcked(t, r.Env, "retried", uint64(len(ids)+len(retriedIDs)))
	stop()
	r.SettleAll(subs()...)
	r.RequireEffects(ids[:15])
	r.RequireNoRepeats("stock")
}

func TestSQLNoteNeedsOnlyInsertAndCommitsDurably(t *testing.T) {
	fixture.EachSQLDriver(t, func(t *testing.T, driver *fixture.SQLDriver) {
		env := fixture.WithEffects(t)
		role := "app_" + strings.ReplaceAll(uuid.NewString(), "-", "")
		note := inbox.Note{Schema: "mesh", Event: &mesh.Event{ID: uuid.NewString()}}
		tx, err := sqltx.OnPool(t.Context(), driver.On(t, env))
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback(t.Context()) // also removes the role
		if _, err := tx.Conn.Exec(t.Context(), strings.ReplaceAll(`create role app; grant usage on schema mesh to app; grant insert on mesh.inbox to app;
			revoke execute on function mesh.home from public; set local role app; set local synchronous_commit = off;
			set local jetmesh.synchronous_commit = on`, "app", role)); err != nil {
			t.Fatal(err)
		}
		for _, want := range []bool{true, false} {
			if first, _, err := (&inbox.SQL[*sql.Tx]{Tx: tx}).Insert(t.Context(), note); first != want || err != nil {
				t.Fatalf("Insert = %v, %v; want %v", first, err, want)
			}
		}
		var commit string
		if err := anydriver.QueryRow(t.Context(), tx.Conn, `show synchronous_commit`, nil, &commit); err != nil || commit != "local" {
			t.Errorf("synchronous_commit is %q, error %v; want local", commit, err)
		}
	})
}
