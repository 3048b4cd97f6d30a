//go:build full

package saga_test

import (
	"context"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
)

// The outbox's relay, if it sleeps, is woken right after the commit of a transaction that the executor owns.
func TestRelayOfTheOutboxIsWokenAfterTheCommit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	conn, err := w.pool.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	if _, err := conn.Exec(t.Context(), `listen mesh_outbox`); err != nil {
		t.Fatal(err)
	}
	w.exec(`update mesh.meta set relay_asleep = true`)
	if _, err := execute(t.Context(), w.executor(), w.order("", ok)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	defer cancel()
	if _, err := conn.Conn().WaitForNotification(ctx); err != nil {
		t.Error(err)
	}
}
