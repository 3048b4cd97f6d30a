//go:build full

package delivery

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMeshWorksWhateverFormatsTheDatabaseSets(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		t.Run(mode.String(), func(t *testing.T) {
			t.Parallel()
			env := fixture.WithEffects(t)
			pgtest.Alter(t, env.Pool, "datestyle = German", "intervalstyle = iso_8601", "timezone = 'Asia/Kathmandu'", "bytea_output = escape",
				"extra_float_digits = -15", "array_nulls = off", "search_path = nowhere, public", "row_security = off", "quote_all_identifiers = on")
			env.Pool = pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) { c.DefaultQueryExecMode = mode })
			env.Relay(outbox.RelayConfig{})
			chain(t, env, env.Pool.Config().ConnString(), mode)

			err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
				w, err := outbox.New(nil).Write(t.Context(), tx, meshtest.Event("bills"))
				if err != nil {
					return err
				}
				row, _, err := operator.DefaultSchema.Get(t.Context(), tx, w[0].Row.ID)
				if err != nil {
					return err
				}
				var style string
				var exact bool
				err = tx.QueryRow(t.Context(), `select current_setting('datestyle'), now() = $1 and now() = $2`, w[0].Row.CreatedAt, row.CreatedAt).Scan(&style, &exact)
				if style != "German, DMY" || !exact {
					t.Errorf("the writer's datestyle is %q; created at %s, read as %s", style, w[0].Row.CreatedAt, row.CreatedAt)
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestRelayAndInTxLeaveReadOnlyConnections(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	pgtest.Alter(t, env.Pool, "default_transaction_read_only = on")
	env.Pool.Reset()
	var log logtest.Log
	relay := *env
	relay.Pool = pgtest.Reopen(t, env.Pool, func(*pgx.ConnConfig) {})
	relay.Log = zerolog.New(&log)
	relay.Relay(outbox.RelayConfig{})
	write := func() error {
		return outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
			_, err := outbox.New(nil).Write(t.Context(), tx, meshtest.Event("orders"))
			return err
		})
	}
	if write() == nil {
		t.Fatal("wrote to a read-only database")
	}
	meshtest.Await(t, "the relay to be refused", func() bool { return log.Has(pgerrcode.ReadOnlySQLTransaction) })

	pgtest.Alter(t, env.Pool, "default_transaction_read_only = off")
	if err := write(); err != nil {
		t.Fatal(err)
	}
	env.Handle(new(fixture.Sink).On("orders"))
	env.AwaitCount(outbox.StatusDispatched, 1)
}

func TestIdleSessionTimeoutDoesNotRestartTheRelay(t *testing.T) {
	t.Parallel()
	pgtest.NeedVersion(t, 14, "idle_session_timeout")
	env := meshtest.New(t)
	relay := *env
	relay.Pool = pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["idle_session_timeout"] = "4s" })
	r, _ := relay.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to work", func() bool { return r.Stats().Active })

	// This session is younger than the one in which the relay listens.
	idle, err := pgx.ConnectConfig(t.Context(), relay.Pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close(t.Context())
	if _, err := idle.WaitForNotification(t.Context()); err == nil {
		t.Fatal("the idle session was not ended")
	}
	env.Handle(new(fixture.Sink).On("orders"))
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	if epoch := scan[int](t, env, `select lease_epoch from mesh.meta`); epoch != 1 {
		t.Errorf("the relay started %d times", epoch)
	}
}

func TestShortTimeoutsEndNoOperatorsWorkAndNoMigration(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	hasty := *env
	hasty.Pool = pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) {
		c.DefaultQueryExecMode = pgx.QueryExecModeExec
		c.RuntimeParams["statement_timeout"] = "1s"
		c.RuntimeParams["lock_timeout"] = "1ms"
	})
	for lock, work := range map[string]func() error{
		`lock mesh.outbox`: func() error {
			_, err := fixture.Operator(&hasty, m).Skip(t.Context(), id, operator.Action{By: "op", Reason: "obsolete"})
			return err
		},
		`select pg_advisory_xact_lock(hashtextextended('jetmesh.migrate.mesh', 0))`: func() error {
			// Migrate would not wait, since the schema is current.
			return hasty.Pool.AcquireFunc(t.Context(), func(c *pgxpool.Conn) error {
				return outbox.DefaultSchema.MigrateDown(t.Context(), c.Conn(), 1000, false)
			})
		},
	} {
		done := make(chan error, 1)
		err := pgx.BeginFunc(context.Background(), env.Pool, func(tx pgx.Tx) error {
			if _, err := tx.Exec(t.Context(), lock); err != nil {
				return err
			}
			go func() { done <- work() }()
			meshtest.Await(t, "a statement to outlast both timeouts", func() bool {
				return len(done) > 0 || scan[bool](t, env, `select exists (select from pg_stat_activity
					where datname = current_database() and wait_event_type = 'Lock' and query_start < now() - interval '1.2 s')`)
			})
			return nil
		})
		if err == nil {
			err = <-done
		}
		if err != nil {
			t.Errorf("behind %s: %v", lock, err)
		}
		if left := scan[string](t, &hasty, `show lock_timeout`); left != "1ms" {
			t.Errorf("the session is left with lock_timeout %s", left)
		}
	}
}

// The patterns of failures are regular expressions with backslashes, which a trigger runs in the relay's transaction.
func TestFailuresAreGroupedAlikeWithoutStandardConformingStrings(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	old := *env
	old.Pool = pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) {
		c.RuntimeParams["standard_conforming_strings"] = "off"
		c.RuntimeParams["search_path"] = "nowhere"
	})
	old.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("order 'x' is unknown"))
	}))
	env.AwaitStatus(old.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusFailed)
	if !scan[bool](t, env, `select f.fingerprint = mesh.error_fingerprint(o.consumer, o.event_type, o.aggregate_type, o.error_code, o.error_message)
		from mesh.failure f join mesh.outbox o using (seq)`) {
		t.Error("the failure's fingerprint differs from that under default settings")
	}
}
