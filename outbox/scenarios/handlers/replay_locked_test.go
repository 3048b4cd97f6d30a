//go:build full

package handlers

import (
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/outbox"
)

func TestOperationWaitsForALockedRowAndSeesItsChange(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var h fixture.Switchable
	m, _ := env.Handle(h.On("orders"))
	for meanwhile, want := range map[string]string{
		outbox.StatusDispatching: outbox.StatusSkipped,
		outbox.StatusDispatched:  outbox.StatusDispatched,
	} {
		id := env.Write(meshtest.Event("orders"))[0].Row.ID
		tx, err := env.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback(t.Context())
		if _, err := tx.Exec(t.Context(), `update mesh.outbox set status = $2 where id = $1`, id, meanwhile); err != nil {
			t.Fatal(err)
		}
		skipped := make(chan error, 1)
		go func() {
			_, err := fixture.Operator(env, m).Skip(t.Context(), id, operator.Action{})
			skipped <- err
		}()
		meshtest.Await(t, "the skip to wait for the row", func() (waits bool) {
			const query = `select exists (select from pg_stat_activity where $1::int = any(pg_blocking_pids(pid)))`
			return env.Pool.QueryRow(t.Context(), query, tx.Conn().PgConn().PID()).Scan(&waits) == nil && waits
		})
		if err := tx.Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := <-skipped; want == outbox.StatusSkipped && err != nil || want != outbox.StatusSkipped && !operator.Refused(err) {
			t.Errorf("skip of a row that became %s: %v", meanwhile, err)
		}
		env.AwaitStatus(id, want)
	}
}
