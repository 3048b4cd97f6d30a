package outbox_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// With synchronous_commit = off others see a transaction before it is on disk, and a relay publishes what it sees.
func TestWhatIsSeenSurvivesACrash(t *testing.T) {
	t.Parallel()
	server := pgtest.Server(t, true)
	if err := meshtest.Migrate(t.Context(), server.URL("postgres")); err != nil {
		t.Fatal(err)
	}
	pool, err := pgxpool.New(t.Context(), server.URL("postgres"))
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	exec := func(sql string) {
		t.Helper()
		if _, err := pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	exec(`alter system set wal_writer_delay = '10s'`)
	exec(`alter system set synchronous_commit = off`)
	exec(`select pg_reload_conf()`)
	meshtest.Await(t, "the settings", func() bool {
		var off string
		return pool.QueryRow(t.Context(), `show synchronous_commit`).Scan(&off) == nil && off == "off"
	})
	var written outbox.Written
	err = outbox.InTx(t.Context(), pool, func(tx pgx.Tx) (err error) {
		written, err = outbox.Write(t.Context(), tx, meshtest.Event("orders"))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	pool.Reset()
	if _, _, err := outbox.Get(t.Context(), pool, written.Row.ID); err != nil {
		t.Errorf("the event was committed, and is lost: %v", err)
	}
}

func TestWritersChooseWhatMayBeLost(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	setting := func(tx pgx.Tx) (s string) {
		if err := tx.QueryRow(t.Context(), `show synchronous_commit`).Scan(&s); err != nil {
			t.Error(err)
		}
		return s
	}
	for _, c := range []struct{ given, jetmesh, want string }{{"off", "", "local"}, {"off", "off", "off"}, {"on", "", "on"}, {"local", "", "local"}} {
		err := outbox.InTx(t.Context(), env.Pool, func(tx pgx.Tx) error {
			if _, err := tx.Exec(t.Context(), `select set_config('synchronous_commit', $1, true), set_config('jetmesh.synchronous_commit', $2, true)`, c.given, c.jetmesh); err != nil {
				return err
			}
			_, err := outbox.Write(t.Context(), tx, meshtest.Event("bills"))
			if got := setting(tx); got != c.want {
				t.Errorf("synchronous_commit = %s with jetmesh.synchronous_commit = %q: it became %s, not %s", c.given, c.jetmesh, got, c.want)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	if _, err := env.Pool.Exec(t.Context(), `do $$ begin execute format('alter database %I set synchronous_commit = off', current_database()); end $$`); err != nil {
		t.Fatal(err)
	}
	env.Pool.Reset()
	env.Write(meshtest.Event("orders"))
	got := make(chan string, 10)
	env.Relay(outbox.RelayConfig{})
	env.Handle(outbox.Once(env.Pool, "orders", "order.created", func(_ context.Context, tx pgx.Tx, _ mesh.Delivery[any]) error {
		got <- setting(tx)
		return nil
	}))
	if s := <-got; s != "local" {
		t.Errorf("a handler's transaction has synchronous_commit = %s", s)
	}
}
