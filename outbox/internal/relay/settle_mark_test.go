//go:build full

package relay

import (
	"testing"

	"jetmesh/internal/testkit/pgtest"
	"jetmesh/outbox/internal/store"
)

func TestStalePublishDoesNotCancelTheNextRetry(t *testing.T) {
	t.Parallel()
	ctx, pool := t.Context(), pgtest.Pool(t, MigratedTemplate)
	const postponed = `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, tracked_status, attempt)
		values (gen_random_uuid(), 'orders', 'order.created', 'order', '1', '', 'text/plain', 't', 'failed', 'redeliver', 3) returning seq, id::text`
	for attemptWhenRead, want := range map[int]string{2: "redeliver", 3: "failed"} {
		var seq int64
		var id, got string
		err := pool.QueryRow(ctx, postponed).Scan(&seq, &id)
		if err == nil {
			_, err = pool.Exec(ctx, store.Schema("mesh").SQL(markPublishedRows),
				[]int64{seq}, []int64{1}, []float64{0}, []int{0}, []bool{false}, store.UUIDs([]string{id}), []int{attemptWhenRead})
		}
		if err == nil {
			err = pool.QueryRow(ctx, `select tracked_status from mesh.outbox where seq = $1`, seq).Scan(&got)
		}
		if got != want || err != nil {
			t.Errorf("read at attempt %d: got %q, %v; want %q", attemptWhenRead, got, err, want)
		}
	}
}
