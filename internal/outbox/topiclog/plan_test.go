//go:build full

package topiclog_test

import (
	"fmt"
	"testing"
	"time"
)

// The relay plans each statement once. Here it does so while the statistics show empty tables, and the plans must still
// be good after the tables have grown. So must those of a relay that starts when many consumers have waiting events.
func TestStepsReadFewRowsWhateverTheStatisticsSay(t *testing.T) {
	t.Parallel()
	const others, steps = 2000, 40
	e := newEnv(t)
	tables := []string{"topic", "topic_event", "topic_subscriber", "outbox"}
	for _, table := range tables {
		e.exec(e.Pool, `alter table mesh.`+table+` set (autovacuum_enabled = off)`)
		e.exec(e.Pool, `vacuum analyze mesh.`+table)
	}
	stop := e.relay()
	j := e.handle("c", "a")
	e.subscribe("c", oldest, "a")
	e.publish("a", 1, 1)
	j.expect(t, span(1, 1))

	e.publish("other", 1, others)
	e.exec(e.Pool, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id, status)
		select gen_random_uuid(), 'other', 'a', 'order', 'O-1', n, '', '', '', 'dispatched' from generate_series(1, $1::int) n`, others)
	e.awaitNumbered()
	for n := 2; n <= steps; n++ {
		e.subscribe(fmt.Sprint("late", n), time.Now().Add(-time.Hour), "a")
		e.publish("a", n, n)
		j.expect(t, span(1, n))
	}
	await(e, steps, copiesOf, fmt.Sprint("late", steps))
	stop()
	stop = e.relay()
	e.publish("a", steps+1, steps+1)
	j.expect(t, span(1, steps+1))
	stop()
	e.TableScans(tables...) // waits for the statistics
	for _, table := range []string{"topic_event", "outbox"} {
		if read := scan[int](e, `select seq_tup_read from pg_stat_user_tables where relname = $1`, table); read >= others {
			t.Errorf("%d rows of %s were read without an index", read, table)
		}
		read := scan[int](e, `select idx_tup_fetch + seq_tup_read from pg_stat_user_tables where relname = $1`, table)
		if read > others*steps/2 {
			byIndex := scan[string](e, `select string_agg(indexrelname || ' ' || idx_tup_fetch, ', ') from pg_stat_user_indexes where relname = $1`, table)
			t.Errorf("%d rows of %s were read in %d steps, want far fewer than %d in each; by index: %s", read, table, steps, others, byIndex)
		}
	}
}
