//go:build full

package recovery

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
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
	var written []outbox.Written
	err = outbox.New(pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) (err error) {
		written, err = outbox.New(nil).Write(t.Context(), tx, meshtest.Event("orders"))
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
	if _, _, err := operator.DefaultSchema.Get(t.Context(), pool, written[0].Row.ID); err != nil {
		t.Errorf("the event was committed, and is lost: %v", err)
	}
}
