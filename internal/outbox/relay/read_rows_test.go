//go:build full

package relay

import (
	"testing"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
)

// A read is bounded by bytes even when its query does not sum the payload sizes, and the bound loses no row or payload.
func TestReadsAreBoundedByBytes(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, MigratedTemplate)
	const rows, large = 400, 100_000
	sizeOf := func(seq int64) int { // large ones come in two runs
		if seq > 50 && seq <= 300 || seq > 350 {
			return large + int(seq)
		}
		return int(seq)
	}
	if _, err := pool.Exec(t.Context(), `
		insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		select gen_random_uuid(), 'orders', 'order.created', 'order', i::text, convert_to(repeat('x', case when i > 50 and i <= 300 or i > 350 then $2::int else 0 end + i), 'UTF8'), 'text/plain', 't'
		from generate_series(1, $1::int) i`, rows, large); err != nil {
		t.Fatal(err)
	}
	relay := &Relay{db: readcommitted.DB{Pool: pool}, cfg: Config{Schema: "mesh", BatchSize: 1000}}
	s := &reader{session: &session{Relay: relay}}
	last, reads, way := int64(0), 0, s.largePayloads
	ways := 0
	for more := true; more; reads++ {
		var items []*item
		var err error
		if items, more, err = s.query(t.Context(), `{{schema}}.outbox r where r.seq > $2`, last); err != nil {
			t.Fatal(err)
		}
		bytes := 0
		for _, it := range items {
			if it.seq != last+1 || len(it.event.Payload) != sizeOf(it.seq) {
				t.Fatalf("row %d with %d bytes after row %d", it.seq, len(it.event.Payload), last)
			}
			last = it.seq
			bytes += len(it.event.Payload)
		}
		if bytes > store.MaxReadBytes+large+rows {
			t.Errorf("read %d bytes at once", bytes)
		}
		if s.largePayloads != way {
			way = s.largePayloads
			ways++
		}
	}
	if last != rows || reads != 4 || ways == 0 {
		t.Errorf("read %d rows of %d, %d times, %d changes of the way", last, rows, reads, ways)
	}
	relay.cfg.BatchSize = 50 // a payload of up to 8 MiB / 50 now counts as small
	if items, more, err := s.query(t.Context(), `{{schema}}.outbox r where r.seq > $2`, 0); err != nil || len(items) != 50 || !more || s.largePayloads {
		t.Errorf("%d small rows, more %v, large %v: %v", len(items), more, s.largePayloads, err)
	}
}
