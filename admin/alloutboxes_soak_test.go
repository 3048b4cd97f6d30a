//go:build soak

package admin_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// timeRequests returns the median and the longest time of a GET.
func timeRequests(s *server, path string, n int, pause time.Duration) (median, longest time.Duration) {
	s.t.Helper()
	times := make([]time.Duration, n)
	for i := range times {
		time.Sleep(pause)
		began := time.Now()
		r := s.raw("GET", base+path, "", []string{"Authorization: Bearer " + s.token})
		times[i] = time.Since(began)
		if r.status != 200 {
			s.t.Fatalf("%s: got %s, want 200", path, r)
		}
	}
	slices.Sort(times)
	return times[n/2].Round(10 * time.Microsecond), times[n-1].Round(10 * time.Microsecond)
}

// copyEvent repeats the outbox's only row, with an aggregate for every ten copies.
const copyEvent = `
insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, trace_id, payload, content_type, status, max_retries, published_at, settled_at)
select gen_random_uuid(), consumer, event_type, aggregate_type, 'O-' || n / 10, 'key-' || n, md5((n / 10)::text), payload, content_type, 'dispatched', max_retries, now(), now()
from (select * from mesh.outbox limit 1) one, generate_series(1, $1::int) n`

func TestSoakTraceOverThreeLargeOutboxes(t *testing.T) {
	names, events := []string{"shop", "billing", "depot"}, 1_000_000
	if testing.Short() {
		events = 1_000
	}
	servers, stopRelays := servedOutboxes(t, names...)
	for i, s := range servers {
		stopRelays[i]()
		s.env.Write(orderEvent("mail", "first"))
		if _, err := s.env.Pool.Exec(t.Context(), copyEvent, events); err != nil {
			t.Fatal(err)
		}
		if _, err := s.env.Pool.Exec(t.Context(), "vacuum analyze mesh.outbox"); err != nil {
			t.Fatal(err)
		}
	}
	if trace := decoded[client.Trace](servers[0], "GET", "/trace/O-42?outbox=*", ""); len(trace.Incomplete) > 0 || len(trace.Items) < 30 {
		t.Fatalf("got %d items without %v, want those of 30 events", len(trace.Items), trace.Incomplete)
	}
	for _, path := range []string{"/trace/O-42", "/trace/O-42/tree"} {
		var slowest time.Duration
		for i, name := range names {
			median, _ := timeRequests(servers[i], path, 51, 0)
			t.Logf("%s in %s: median %s", path, name, median)
			slowest = max(slowest, median)
		}
		all, longest := timeRequests(servers[0], path+"?outbox=*", 51, 0)
		t.Logf("%s in all, with %d events each: median %s, longest %s, %.2f times the slowest", path, events, all, longest, float64(all)/float64(slowest))
	}
}

func TestSoakOverviewOfFiftyOutboxes(t *testing.T) {
	outboxes := 50
	if testing.Short() {
		outboxes = 4
	}
	first := serve(t, meshtest.New(t), outboxNamed("outbox-0"))
	first.env.Relay(outbox.RelayConfig{})
	for i := 1; i < outboxes; i++ {
		database := pgtest.Pool(t, meshtest.Migrate)
		cfg := database.Config()
		cfg.MaxConns = 4 // all databases share one Postgres, whose connections leave none for their relays
		database.Reset()
		pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(pool.Close)
		serve(t, meshtest.On(t, pool, first.env.NC), outboxNamed(fmt.Sprint("outbox-", i)))
	}
	meshtest.Await(t, "all outboxes to answer", func() bool {
		asked := decoded[client.Overview](first, "GET", "/overview?outbox=*", "").Asked
		return len(asked) == outboxes && len(unansweredOf(asked)) == 0
	})
	one, _ := timeRequests(first, "/overview", 15, time.Second)
	all, longest := timeRequests(first, "/overview?outbox=*", 15, time.Second)
	t.Logf("overview once a second: one outbox %s; %d outboxes: median %s, longest %s", one, outboxes, all, longest)
	all, longest = timeRequests(first, "/map", 5, 6*time.Second) // an outbox keeps its types for five seconds
	t.Logf("map of %d outboxes: median %s, longest %s", outboxes, all, longest)
	if missing := unansweredOf(decoded[client.Overview](first, "GET", "/overview?outbox=*", "").Asked); len(missing) > 0 {
		t.Errorf("got no answer from %v, want all to answer", missing)
	}
}
