//go:build full

package saga_test

import (
	"errors"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga"
)

// Nearly all sagas are committed, and stay for their retention: who looks for the few others must not read them.
func TestSagasAreFoundByIndexesAmongMany(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	for _, sql := range []string{
		`insert into mesh.saga (id, name, outcome, owner, due_at, trace_id, settled_at)
			select lpad(to_hex(i), 32, '0')::uuid, 'sell', 'committed', '', now(), '', now() from generate_series(1, 50000) i`,
		`insert into mesh.saga_step (saga_id, seq, code, state, request, result) select id, 1, 'reserve-stock', 'CONFIRMED', '{"Count":2}', '1' from mesh.saga`,
		`insert into mesh.barrier (key, op, by) select id || '/1', 'forward', 'forward' from mesh.saga`,
		`vacuum analyze mesh.saga, mesh.saga_step, mesh.barrier`,
	} {
		if _, err := env.Pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	scans := func() int { return env.TableScans("saga", "saga_step", "barrier") }
	before := scans()

	shop := env.Shop()
	var ids []string
	for range 5 {
		ids = append(ids, shop.Sell(t.Context(), "sale"))
	}
	if died := shop.Pass(t.Context()).Dead; died != len(ids) {
		t.Fatalf("%d of %d sagas are dead", died, len(ids))
	}
	operator := saga.Operator{DB: env.Pool}
	_, err := operator.Get(t.Context(), ids[0])
	for _, state := range []string{"", saga.OutcomeCommitted, saga.OutcomeAborting, saga.OutcomeDead} {
		_, listed := operator.List(t.Context(), saga.Filter{Outcome: state}, 50, "")
		err = errors.Join(err, listed)
	}
	_, died := operator.Died(t.Context(), time.Now().Add(-time.Hour), 10)
	_, summed := operator.Summary(t.Context())
	if err := errors.Join(err, died, summed); err != nil {
		t.Fatal(err)
	}
	shop.Sell(t.Context(), "sale")
	shop.Mend()
	if undone := shop.Pass(t.Context()).Compensated; undone != 1 {
		t.Fatalf("%d of 1 saga are compensated", undone)
	}
	r, err := saga.NewRelay(saga.RelayConfig{Pool: env.Pool, Registry: new(saga.Registry)})
	if err == nil {
		err = r.Purge(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	if n := scans() - before; n != 0 {
		t.Errorf("a whole table was read %d times", n)
	}
}
