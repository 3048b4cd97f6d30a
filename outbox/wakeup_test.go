package outbox_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/above/testkit/meshtest"
	"jetmesh/internal/above/testkit/pgtest"
	"jetmesh/outbox"
)

// The relay falls asleep after the first write, and the second is a duplicate, which does not see that.
func TestInTxWakesARelayThatFellAsleepMeanwhile(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	listener, e := connect(t, env.Pool.Config().ConnString()), meshtest.Event("orders")
	if _, err := listener.Exec(t.Context(), `listen mesh_outbox`); err != nil {
		t.Fatal(err)
	}
	e.IdempotencyKey = "k"
	err := outbox.InTx(t.Context(), env.Pool, func(tx pgx.Tx) error {
		if _, err := outbox.Write(t.Context(), tx, e); err != nil {
			return err
		}
		exec(t, env, `update mesh.meta set relay_asleep = true`)
		time.Sleep(outbox.AwakeFor)
		_, err := outbox.Write(t.Context(), tx, e)
		return err
	})
	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	defer cancel()
	if _, missed := listener.WaitForNotification(ctx); err != nil || missed != nil {
		t.Fatal(err, missed)
	}
}
