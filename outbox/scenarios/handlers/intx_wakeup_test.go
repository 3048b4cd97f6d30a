//go:build full

package handlers

import (
	"context"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

func TestInTxWakesTheRelayOfEachSchemaThatItWroteTo(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	const other outbox.Schema = "other"
	if err := other.Migrate(t.Context(), connect(t, env.Pool.Config().ConnString())); err != nil {
		t.Fatal(err)
	}
	exec(t, env, `update mesh.meta set relay_asleep = true; update other.meta set relay_asleep = true`)
	listener, _ := takeConn(t, env.Pool)
	if _, err := listener.Exec(t.Context(), `listen mesh_outbox; listen other_outbox; listen done`); err != nil {
		t.Fatal(err)
	}
	for _, db := range []onceDB{env.Pool, fixture.WrappedPool{Pool: env.Pool}} {
		for _, schemas := range [][]outbox.Schema{{other}, {outbox.DefaultSchema, other}} {
			var want, woken []string
			err := outbox.New(db).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
				for _, s := range schemas {
					want = append(want, string(s)+"_outbox")
					if _, err := outbox.New(nil).WithSchema(s).Write(t.Context(), tx, meshtest.Event("orders")); err != nil {
						return err
					}
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			exec(t, env, `notify done`)
			for channel := nextChannel(t.Context(), t, listener.Conn()); channel != "done"; channel = nextChannel(t.Context(), t, listener.Conn()) {
				woken = append(woken, channel)
			}
			if !slices.Equal(woken, want) {
				t.Errorf("on a %T, writes to %v woke %v", db, schemas, woken)
			}
		}
	}
}

func nextChannel(ctx context.Context, t *testing.T, conn *pgx.Conn) string {
	t.Helper()
	n, err := conn.WaitForNotification(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return n.Channel
}
