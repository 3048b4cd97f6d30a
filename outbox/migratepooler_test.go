//go:build full

package outbox_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/outbox"
)

// migrators run a migration on a new connection to a plain URL.
var migrators = map[string]func(context.Context, string) error{
	"pgx": func(ctx context.Context, url string) error {
		conn, err := pgx.Connect(ctx, url)
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		return outbox.Migrate(ctx, conn)
	},
	"stdlib": migrateWithDriver("pgx", ""),
	"pq":     migrateWithDriver("postgres", "&binary_parameters=yes"),
}

func migrateWithDriver(driver, parameters string) func(context.Context, string) error {
	return func(ctx context.Context, url string) error {
		db, err := sql.Open(driver, url+parameters)
		if err != nil {
			return err
		}
		defer db.Close()
		return outbox.MigrateSQL(ctx, db)
	}
}

// sessionState describes what a migration could leave in a session.
const sessionState = `select concat_ws(' ', current_setting('transaction_isolation'), current_setting('statement_timeout'), current_setting('lock_timeout'),
	(select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()), (select count(*) from pg_prepared_statements))`

// pooledSessions returns the state of each session of a pooler with bouncerSessions sessions.
func pooledSessions(t *testing.T, url string) (states []string) {
	t.Helper()
	for range fixture.BouncerSessions { // each open transaction holds another one
		conn := connect(t, url+"&default_query_exec_mode=exec")
		defer conn.Close(t.Context())
		tx, err := conn.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback(t.Context())
		var state string
		if err := tx.QueryRow(t.Context(), sessionState).Scan(&state); err != nil {
			t.Fatal(err)
		}
		states = append(states, state)
	}
	return states
}

func expectIndexes(t *testing.T, pool *pgxpool.Pool, wantMissing int) {
	t.Helper()
	if missing, err := operator.DefaultSchema.MissingIndexes(t.Context(), pool); err != nil || len(missing) != wantMissing {
		t.Errorf("missing indexes %v, error %v; want %d", missing, err, wantMissing)
	}
}

//test:slow
func TestMigrationsThroughATransactionPoolerLeaveNothingBehind(t *testing.T) {
	t.Parallel()
	direct := pgtest.Pool(t, nil)
	pgtest.Alter(t, direct, "default_transaction_isolation = serializable", "statement_timeout = '50s'")
	url := pgtest.Bouncer(t, direct.Config().ConnString(), fixture.BouncerSessions)
	pooledSessions(t, url)
	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	defer cancel()
	results := make(chan error)
	for range 2 { // at once, so that the pooler shuffles their sessions
		for name, migrate := range migrators {
			go func() {
				err := migrate(ctx, url)
				if err != nil {
					err = fmt.Errorf("%s: %w", name, err)
				}
				results <- err
			}()
		}
	}
	for range 2 * len(migrators) {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
	expectIndexes(t, direct, 0)
	if err := outbox.DefaultSchema.MigrateDown(ctx, connect(t, url), 20, false); err != nil {
		t.Error(err)
	}
	for _, state := range pooledSessions(t, url) {
		if state != "serializable 50s 0 0 0" {
			t.Errorf("a session is left with %q: isolation, two timeouts, locks, prepared statements", state)
		}
	}
}

func TestOnlyTheIndexOfALargeOutboxNeedsASession(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	exec(t, env, `alter table mesh.outbox set (fillfactor = 10)`) // one row for each page of 8 kB
	exec(t, env, `select count(mesh.write('orders', 'order.placed', 'order', i::text, jsonb_build_object('text', repeat('x', 600)))) from generate_series(1, 1100) i`)
	direct := env.Pool.Config().ConnString()
	transactions, sessions := pgtest.Bouncer(t, direct, fixture.BouncerSessions), pgtest.BouncerInMode(t, direct, "session", fixture.BouncerSessions)
	for name, migrate := range migrators {
		if err := migrate(t.Context(), transactions); err != nil {
			t.Errorf("%s, a current schema: %v", name, err)
		}
		exec(t, env, `drop index mesh.outbox_created`)
		if err := migrate(t.Context(), transactions); err == nil || !strings.Contains(err.Error(), "outbox_created") || !strings.Contains(err.Error(), "direct URL") {
			t.Errorf("%s, transaction mode: got %v, want the index and the remedy", name, err)
		}
		expectIndexes(t, env.Pool, 1)
		if err := migrate(t.Context(), sessions); err != nil {
			t.Errorf("%s, session mode: %v", name, err)
		}
		expectIndexes(t, env.Pool, 0)
	}
}

func TestWaitingMigrationNamesTheHolderOfTheLock(t *testing.T) {
	t.Parallel()
	for lock, undo := range map[string]string{"migrate": `delete from mesh.meta`, "index": `drop index mesh.outbox_created`} {
		t.Run(lock, func(t *testing.T) {
			t.Parallel()
			env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
			url := env.Pool.Config().ConnString()
			holder := connect(t, url+"&application_name=released")
			if _, err := holder.Exec(t.Context(), `select pg_advisory_lock(hashtextextended('jetmesh.' || $1 || '.mesh', 0))`, lock); err != nil {
				t.Fatal(err)
			}
			var log logtest.Log
			ctx, cancel := context.WithTimeout(zerolog.New(&log).WithContext(t.Context()), meshtest.Patience)
			defer cancel()
			if err := migrators["pgx"](ctx, url); err != nil {
				t.Fatalf("a current schema: %v", err)
			}

			exec(t, env, undo)
			done := make(chan error, 1)
			go func() { done <- migrators["pgx"](ctx, url) }()
			meshtest.Await(t, "the log to name the holder", func() bool {
				return log.Has("waiting for the lock", fmt.Sprint("process ", holder.PgConn().PID()), "released", "idle")
			})
			if len(done) > 0 {
				t.Fatalf("the migration did not wait: %v", <-done)
			}
			holder.Close(t.Context())
			if err := <-done; err != nil {
				t.Error(err)
			}
			expectIndexes(t, env.Pool, 0)
		})
	}
}
