//go:build full

package hookkeeper

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/hookqueue"
)

// insertRows writes one event a second. Those after the 10,000th have a copy for the router.
const insertRows = `
insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, headers, status, created_at, published_at)
select case when c = 'webhook-router-on-orders' then mesh.topic_copy_id(md5(n || 'orders')::uuid, c, 0) else md5(n || c)::uuid end,
	c, 'type' || n / 1000 % 3, 'order', n % 1000, '', 'application/json', 't',
	jsonb_build_object('jetmesh-tapped', 'orders ' || md5(n || 'orders')::uuid || ' 0'), 'dispatched', at, at
from generate_series(1, 20000) n, lateral (select $1::timestamptz + n * interval '1 s' as at) t,
	unnest(array['orders', 'billing', 'webhook-router-on-orders']) with ordinality u (c, place)
where n > 10000 or place < 3 order by n, place`

type planNode struct {
	Relation string     `json:"Relation Name"`
	Rows     float64    `json:"Actual Rows"`
	Removed  float64    `json:"Rows Removed by Filter"`
	Loops    float64    `json:"Actual Loops"`
	Plans    []planNode `json:"Plans"`
}

func (n planNode) rowsRead() (rows float64) {
	if n.Relation == "outbox" {
		rows = (n.Rows + n.Removed) * n.Loops
	}
	for _, child := range n.Plans {
		rows += child.rowsRead()
	}
	return rows
}

func TestRefillsReadOnlyTheirRows(t *testing.T) {
	t.Parallel()
	pool, ctx, start := pgtest.Pool(t, meshtest.Migrate), t.Context(), time.Now().Add(-24*time.Hour).Truncate(time.Second)
	at := func(n int) time.Time { return start.Add(time.Duration(n) * time.Second) }
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(pool.Exec(ctx, insertRows, start))
	must(pool.Exec(ctx, `insert into mesh.tap (consumer, event_type, source, start_at) values ('webhook-router-on-orders', '*', 'orders', $1)`, at(10003)))
	o, all := operator.Operator{DB: pool}, eventSelection{Takes: func(string, string) bool { return true }}
	period := func(from, to int, after int64) hookqueue.Gap {
		return hookqueue.Gap{Consumer: "orders", Since: at(from), Until: at(to), After: after}
	}

	var ids, want []string
	must(nil, eachRowInPeriod(ctx, o, period(7001, 13001, 0), rowsSentInPeriod, all, func(r periodRow) error { ids = append(ids, r.ID); return nil }))
	must(nil, pool.QueryRow(ctx, `select array(select md5(n || 'orders')::uuid::text from generate_series(7001, 13000) n)`).Scan(&want))
	if !slices.Equal(ids, want) {
		t.Fatalf("got %d ids around the router's start, want the 6000 of the originals in order", len(ids))
	}
	known, err := rowsOf(ctx, o, period(0, 0, 0), []string{want[5999], want[0], want[3000]})
	if err != nil || len(known) != 3 || known[0].ID != want[0] || known[2].ID != want[5999] || known[2].RowID == want[5999] {
		t.Errorf("got the rows %+v and error %v, want one original and two copies", known, err)
	}
	newest, err := newestRows(ctx, o, period(0, 0, 0), all, map[aggregate]int64{{"order", "0"}: 0, {"order", "999"}: 0})
	if err != nil || len(newest) != 2 || newest[0].Seq != 49997 || newest[1].Seq != 50000 {
		t.Errorf("got the newest rows %+v and error %v, want the last two copies", newest, err)
	}

	var read float64
	o.DB = pgtest.Explaining(t, pool, func(explained []byte) {
		var statement struct{ Plan planNode }
		if err := json.Unmarshal(explained, &statement); err != nil {
			t.Error(err)
		}
		read += statement.Plan.rowsRead()
	})
	page := func(p hookqueue.Gap) func() {
		return func() { must(queryRows[periodRow](ctx, o, rowsSentInPeriod, p, []string{}, []string{}, 100)) }
	}
	for _, setup := range []string{`select`, `analyze mesh.outbox, mesh.tap`} {
		must(pool.Exec(ctx, setup))
		for name, query := range map[string]func(){
			"a page of copies":     page(period(11000, 20000, 23000)),
			"a page of older rows": page(period(1000, 20000, 2000)),
			"the last page":        page(period(1000, 20001, 49990)),
			"rows by id":           func() { must(rowsOf(ctx, o, period(0, 0, 0), want[2950:3050])) },
			"newest rows":          func() { must(newestRows(ctx, o, period(0, 0, 0), all, map[aggregate]int64{{"order", "7"}: 0})) },
		} {
			read = 0
			query()
			if read == 0 || read > 400 {
				t.Errorf("%s, after %q: read %v rows, want 1 to 400", name, setup, read)
			}
		}
	}
}
