//go:build full

package outbox_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/outbox"
)

var manyRemoved = regexp.MustCompile(`Rows Removed by Filter: \d\d`)

func TestFailedAndWaitingRowsAreCountedByIndexes(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	// The first of n rows is hours old, and each a second younger than the one before.
	insert := func(n int, consumer, status string, tracked any, retry bool, hours int) {
		t.Helper()
		const insert = `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, tracked_status, next_retry_at, created_at)
			select gen_random_uuid(), $2, 'order.created', 'order', 'O-' || i, '{}', 'application/json', '', $3, $4, case when $5 then now() + interval '1 h' end,
				now() - $6 * interval '1 h' + i * interval '1 s' from generate_series(0, $1 - 1) i`
		if _, err := pool.Exec(t.Context(), insert, n, consumer, status, tracked, retry, hours); err != nil {
			t.Fatal(err)
		}
	}
	check := func(wantRetrying, wantExhausted int64, waiting ...operator.WaitingConsumer) {
		t.Helper()
		retrying, exhausted, err := operator.DefaultSchema.Failed(t.Context(), pool)
		if err != nil || retrying != wantRetrying || exhausted != wantExhausted {
			t.Errorf("%d retrying, %d exhausted, %v; want %d, %d", retrying, exhausted, err, wantRetrying, wantExhausted)
		}
		list, err := operator.DefaultSchema.WaitingConsumers(t.Context(), pool)
		for i := range list {
			list[i].Oldest = list[i].Oldest.Round(time.Hour)
		}
		if err != nil || !slices.Equal(list, waiting) {
			t.Errorf("%v, %v; want %v", list, err, waiting)
		}
	}
	check(0, 0)
	insert(10_000, "orders", "dispatched", nil, false, 100)
	insert(5, "absent", "pending", "pending", false, 30)
	insert(3, "gone", "pending", "pending", false, 29)
	insert(2, "orders", "pending", "replay", false, 28)
	insert(6, "orders", "failed", "failed", true, 26)
	insert(1, "orders", "failed", "retry", true, 26)
	insert(2, "orders", "failed", "redeliver", true, 26)
	insert(1, "orders", "failed", "republish", true, 26)
	insert(4, "orders", "dispatching", "redeliver", false, 26)
	insert(7, "orders", "failed", "failed", false, 90)
	insert(9, "orders", "skipped", "skipped", false, 95)
	if _, err := pool.Exec(t.Context(), `vacuum analyze mesh.outbox`); err != nil {
		t.Fatal(err)
	}
	check(10, 7, operator.WaitingConsumer{Consumer: "absent", Rows: 5, Oldest: 30 * time.Hour}, operator.WaitingConsumer{Consumer: "gone", Rows: 3, Oldest: 29 * time.Hour})

	for _, query := range operator.StateQueries() {
		rows, err := pool.Query(t.Context(), "explain (analyze, timing off) "+query, pgx.QueryExecModeExec, int64(100_000))
		if err != nil {
			t.Fatal(err)
		}
		lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil {
			t.Fatal(err)
		}
		plan := strings.Join(lines, "\n")
		if strings.Contains(plan, "Seq Scan on outbox") || manyRemoved.MatchString(plan) || !strings.Contains(plan, "outbox_tracked") {
			t.Errorf("plan: %s; want a scan of outbox_tracked that discards few rows", plan)
		}
	}
}

func TestStateShowsWhoHoldsTheLease(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	read := func(db *pgxpool.Pool) operator.State {
		t.Helper()
		st, err := operator.DefaultSchema.State(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		return st
	}
	if st := read(env.Pool); st.Lease.Held() || st.Lease.Holder != "" || st.Lease.Epoch != 0 || !st.Copied { // tests copy a database
		t.Errorf("before the first relay: %+v", st)
	}
	env.Tuning.Lease = tuning.Default().Lease // a longer lease counts as void
	var epoch int64
	meshtest.Await(t, "a relay to give its lease back", func() bool {
		epoch++
		_, stop := env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the relay to hold the lease", func() bool { st := read(env.Pool); return st.Lease.Held() && !st.Copied })
		if st := read(env.Pool); st.Lease.Holder == "" || st.Lease.Epoch != epoch || st.Lease.Void() || len(st.Source) != 36 {
			t.Errorf("at work: %+v; want a valid lease of the relay's epoch, and a source id", st)
		}
		stop()
		return fixture.GaveBack(t, env)
	})
	if st := read(env.Pool); st.Lease.Held() || st.Lease.Holder != "" || st.Lease.Epoch != epoch {
		t.Errorf("ended: %+v; want a released lease of the same epoch", st)
	}
	for set, void := range map[string]bool{"- interval '1 min'": false, "+ interval '1 h'": true} {
		if _, err := env.Pool.Exec(t.Context(), `update mesh.meta set lease_holder = 'host-1', lease_until = clock_timestamp() `+set); err != nil {
			t.Fatal(err)
		}
		if st := read(env.Pool); st.Lease.Holder != "host-1" || st.Lease.Void() != void || st.Lease.Left > 0 != void {
			t.Errorf("%s: %+v; want holder host-1, and a void lease only if it ends in the future", set, st)
		}
	}
}
