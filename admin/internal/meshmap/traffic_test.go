//go:build full

package meshmap

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func exec(t *testing.T, db *pgxpool.Pool, sql string, args ...any) {
	t.Helper()
	if _, err := db.Exec(t.Context(), sql, args...); err != nil {
		t.Fatal(err)
	}
}

// write adds n events of the given age.
func write(t *testing.T, db *pgxpool.Pool, consumer, eventType, aggregateType string, n int, age string) {
	t.Helper()
	exec(t, db, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, created_at)
		select gen_random_uuid(), $1, $2, $3, '1', '{}', 'application/json', 't', now() - $5::text::interval from generate_series(1, $4)`,
		consumer, eventType, aggregateType, n, age)
}

func TestTrafficCountsRecentEventsOfEachType(t *testing.T) {
	t.Parallel()
	db := pgtest.Pool(t, meshtest.Migrate)
	write(t, db, "mail", "order.paid", "order", 40, "1 hour")
	write(t, db, "mail", "order.paid", "order", 10, "0s")
	write(t, db, "mail", "order.paid", "gift", 5, "0s")
	write(t, db, "audit", "order.paid", "order", 1, "0s")
	write(t, db, "mail", "year.closed", "year", 1, "3 days")
	// Type n has n old events, and then 5 new ones, at positions that interleave with the other types'.
	exec(t, db, `insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, position, ordinal, numbered_at)
		select gen_random_uuid(), 't' || n, 'a', '1', '{}', 'application/json', 't', 20 * (i + 20 - n) + n, i + 7, now() - interval '1 hour' * (i <= n)::int
		from generate_series(0, 9) n, generate_series(1, n + 5) i`)
	exec(t, db, `insert into mesh.topic (event_type, published, last_position, last_at, purged)
		select event_type, max(ordinal), max(position), max(numbered_at), 7 from mesh.topic_event group by 1
		union all select 'purged', 3, 3, now() - interval '8 days', 3`)

	got, err := readTraffic(t.Context(), db, "mesh", defaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	var routes string
	for _, r := range got.Routes {
		routes += fmt.Sprintln(r.EventType, r.Consumer, r.PerMinute)
	}
	if want := "order.paid audit 0.2\norder.paid mail 3\nyear.closed mail 0\n"; routes != want || got.Truncated {
		t.Errorf("got these routes, truncated %t:\n%swant:\n%s", got.Truncated, routes, want)
	}
	for _, topic := range got.Topics {
		if topic.PerMinute != 1 || len(got.Topics) != 10 {
			t.Errorf("got %+v among %d topics, want 1 a minute among 10", topic, len(got.Topics))
		}
	}
}

func TestTrafficIsReadWithinLimits(t *testing.T) {
	t.Parallel()
	db := pgtest.Pool(t, meshtest.Migrate)
	write(t, db, "mail", "busy", "order", 100, "0s")
	write(t, db, "audit", "quiet", "order", 1, "1 hour")
	got, err := readTraffic(t.Context(), db, "mesh", limits{kinds: 1, counted: 10})
	// 10 events over the whole window would be 2 a minute.
	if err != nil || !got.Truncated || len(got.Routes) != 1 || got.Routes[0].PerMinute <= 2 {
		t.Errorf("got %+v, %v; want one route with the rate of its newest events, and Truncated", got, err)
	}
	exec(t, db, `drop index mesh.outbox_kind`)
	if _, err := readTraffic(t.Context(), db, "mesh", defaultLimits); err == nil || !strings.Contains(err.Error(), "migrate up") {
		t.Errorf("without the index: got %v, want the advice to migrate", err)
	}
}
