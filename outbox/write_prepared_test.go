//go:build full

package outbox_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestWriteThatNotifiesNobodyCanBePrepared(t *testing.T) {
	t.Parallel()
	pg := meshtest.NewPostgres(t)
	env := meshtest.WithPool(t, pg.Pool)
	exec(t, env, `alter system set max_prepared_transactions = 1`)
	exec(t, env, `update mesh.meta set relay_asleep = true`)
	pg.StopAndStart(t)
	pg.Pool.Reset()
	prepare := func(begin string) error {
		return pgx.BeginTxFunc(t.Context(), pg.Pool, pgx.TxOptions{BeginQuery: begin, CommitQuery: `prepare transaction 'order'`}, func(tx pgx.Tx) error {
			_, err := outbox.New(nil).Write(t.Context(), tx, meshtest.Event("orders"))
			return err
		})
	}
	if err := prepare(`begin; set local jetmesh.notify = off`); err != nil {
		t.Fatal(err)
	}
	exec(t, env, `commit prepared 'order'`)
	if err := prepare(`begin`); err == nil || !strings.Contains(err.Error(), "NOTIFY") {
		t.Errorf("the session's next transaction did not notify: %v", err)
	}
	if n := env.Count(outbox.StatusPending); n != 1 {
		t.Errorf("%d events, want 1", n)
	}
}
