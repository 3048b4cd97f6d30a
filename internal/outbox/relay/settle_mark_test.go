//go:build full

package relay

import (
	"testing"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/outbox/store"
)

// The reader can hold a row from before its latest outcome. NATS drops that publish as a duplicate of the acked message.
func TestStalePublishDoesNotCancelTheNextOne(t *testing.T) {
	t.Parallel()
	ctx, pool := t.Context(), pgtest.Pool(t, MigratedTemplate)
	const insert = `
		insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, tracked_status, attempt, stream_seq)
		values (gen_random_uuid(), 'orders', 'order.created', 'order', '1', '', 'text/plain', 't', $1, 'redeliver', 3, 7) returning seq, id::text`
	for name, c := range map[string]struct {
		status          string
		attemptWhenRead int
		replaces, acked int64 // stream sequences
		want            string
	}{
		"a retry":                       {"failed", 3, 7, 9, "failed"},
		"postponed again":               {"failed", 2, 7, 9, "redeliver"},
		"a released event":              {"pending", 3, 7, 9, "dispatching"},
		"returned and released":         {"pending", 3, 0, 7, "redeliver"},
		"returned and released again":   {"pending", 3, 5, 7, "redeliver"},
		"released into a new stream":    {"pending", 3, 7, 2, "dispatching"},
		"released to the same sequence": {"pending", 3, 7, 7, "dispatching"},
	} {
		var seq int64
		var id, got string
		err := pool.QueryRow(ctx, insert, c.status).Scan(&seq, &id)
		if err == nil {
			_, err = pool.Exec(ctx, store.Schema("mesh").SQL(markPublishedRows),
				[]int64{seq}, []int64{c.acked}, []float64{0}, []int{0}, store.UUIDs([]string{id}), []int{c.attemptWhenRead}, []int64{c.replaces})
		}
		if err == nil {
			err = pool.QueryRow(ctx, `select tracked_status from mesh.outbox where seq = $1`, seq).Scan(&got)
		}
		if got != c.want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}
