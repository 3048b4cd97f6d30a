//go:build full

package saga_test

import (
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga"
)

func TestBarrierWithoutAnOutboxIsPurged(t *testing.T) {
	t.Parallel()
	w := &world{t: t, pool: pgtest.Pool(t, participantDatabase)}
	w.exec(`insert into mesh.barrier select gen_random_uuid() || '/1', 'forward', 'forward', now() - interval '29 days' from generate_series(1, 1500);
		insert into mesh.barrier select min(key), 'compensate', 'compensate', now() - interval '27 days' from mesh.barrier`)
	p := saga.Participant{DB: w.pool}
	if n, err := p.Purge(t.Context(), 0); err != nil || n != 1499 {
		t.Errorf("Purge with the default retention = %d, %v; want 1499 rows", n, err)
	}
	if n, err := p.Purge(t.Context(), time.Hour); err != nil || n != 2 {
		t.Errorf("Purge with one hour = %d, %v; want 2 rows", n, err)
	}
}
