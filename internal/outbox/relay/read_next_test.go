//go:build full

package relay

import (
	"testing"
	"time"

	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/pg/readcommitted"
)

// A row is settled after the prefetch has read it, so the result shows which read the relay has used.
func TestPrefetchedRowsAreUsedOnlyWhileTheyAreCurrent(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, MigratedTemplate)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	run := func(sql string) {
		t.Helper()
		_, err := pool.Exec(t.Context(), sql)
		must(err)
	}
	run(`insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		values (gen_random_uuid(), 'orders', 'order.created', 'order', 'O-1', '1', 'application/json', '')`)
	front := new(readProgress)
	must(pool.QueryRow(t.Context(), `select pg_relation_filenode('mesh.outbox_seq_seq')`).Scan(&front.sequenceFile))
	relay := &Relay{db: readcommitted.DB{Pool: pool}, cfg: Config{Schema: "mesh", BatchSize: 10}, tuning: tuning.Default()}

	for name, c := range map[string]struct {
		meanwhile func(*reader)
		used      bool
	}{
		"nothing":                   {func(*reader) {}, true},
		"too much time":             {func(r *reader) { r.prefetch.began = time.Now().Add(-2 * maxPrefetchAge) }, false},
		"a consumer has come back":  {func(r *reader) { r.waiting["orders"] = 0 }, false},
		"a row was published ahead": {func(r *reader) { r.highestSent = 1 }, false},
	} {
		run(`update mesh.outbox set status = 'pending'`)
		r := &reader{session: &session{Relay: relay}, readProgress: front, waiting: map[string]int64{}}
		r.startPrefetch(t.Context())
		<-r.prefetch.done
		run(`update mesh.outbox set status = 'dispatched'`)
		r.prefetch.began = time.Now().Add(time.Hour) // however slow this machine is
		c.meanwhile(r)
		got, err := r.takeNext(t.Context())
		must(err)
		if len(got.items) != 1 || got.items[0].publishable != c.used {
			t.Errorf("after %s: %d rows, want one that is to be published: %v", name, len(got.items), c.used)
		}
	}
}
