//go:build full

package saga_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga"
)

// One for each step, then BEGIN with the decision, Save, the events, and COMMIT with the wake-up.
func TestDurableSagaOfThreeStepsTakesSevenRoundTrips(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	pool, trips := pgtest.CountTrips(t, w.url, pgx.QueryExecModeCacheStatement)
	x := w.executorOn(pool, func(c *saga.Config) { c.Lease = time.Hour })
	for range 2 { // the first saga prepares the statements
		trips.Store(0)
		o := w.order("", ok, ok, ok)
		if _, err := execute(t.Context(), x, o); !w.check(o, told(err)).committed {
			t.Fatalf("the saga did not commit: %v", err)
		}
	}
	if n := trips.Load(); n != 7 {
		t.Errorf("%d round trips, want 7", n)
	}
}
