//go:build full

package delivery

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// statements remembers each statement about the outbox, with the settings of its latest batch.
type statements struct {
	mu    sync.Mutex
	batch map[*pgx.Conn][]statement
	all   map[string][]statement // by the text of the last of them
}

type statement struct {
	sql  string
	args []any
}

func (s *statements) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	if strings.Contains(q.SQL, `"mesh".outbox`) {
		s.all[q.SQL] = []statement{{q.SQL, q.Args}}
	}
	return ctx
}
func (s *statements) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}
func (s *statements) TraceBatchStart(ctx context.Context, conn *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.batch, conn)
	return ctx
}
func (s *statements) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

func (s *statements) TraceBatchQuery(_ context.Context, conn *pgx.Conn, q pgx.TraceBatchQueryData) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case strings.Contains(q.SQL, `"mesh".outbox`) || strings.Contains(q.SQL, "mesh.outbox"):
		s.all[q.SQL] = append(s.batch[conn][:len(s.batch[conn]):len(s.batch[conn])], statement{q.SQL, q.Args})
	case strings.Contains(q.SQL, "set_config") && !strings.Contains(q.SQL, "check_lease"):
		s.batch[conn] = append(s.batch[conn], statement{q.SQL, q.Args})
	}
}

// A plan is a node of what explain tells.
type plan struct {
	Relation string  `json:"Relation Name"`
	Rows     float64 `json:"Actual Rows"`
	Loops    float64 `json:"Actual Loops"`
	Removed  float64 `json:"Rows Removed by Filter"`
	Rechecks float64 `json:"Rows Removed by Index Recheck"`
	Plans    []plan
}

func (p *plan) reads() float64 {
	n := 0.0
	if p.Relation != "" {
		n = (p.Rows + p.Removed + p.Rechecks) * p.Loops
	}
	for i := range p.Plans {
		n += p.Plans[i].reads()
	}
	return n
}

// What waits, has failed or is done costs a relay nothing, though Postgres believes that the table is small: see alongIndexes.
//
//test:slow
func TestRelayReadsNoMoreOfALargeTableThanItNeeds(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	const each = 10_000
	fixture.Own(t, env, "back")
	exec(t, env, `alter table mesh.outbox set (autovacuum_enabled = false)`)
	exec(t, env, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status)
		select gen_random_uuid(), 'back', 'order.created', 'order', '', '{}', 'application/json', '', 'dispatched' from generate_series(1, 100)`)
	exec(t, env, `analyze mesh.outbox`)
	for _, rows := range []string{
		`'done', 'dispatched', null, null, null`,
		`'away', 'pending', 'pending', null, null`,
		`'back', 'failed', 'redeliver', now() + interval '1 day', null`,
		`'back', 'failed', 'failed', null, now()`,
	} {
		exec(t, env, `insert into mesh.outbox (consumer, status, tracked_status, next_retry_at, published_at, id, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
			select `+rows+`, gen_random_uuid(), 'order.created', 'order', '', '{}', 'application/json', '' from generate_series(1, $1)`, each)
	}
	exec(t, env, `update mesh.meta set relay_low = 40101, ordered_consumers = '{back}'`) // becoming ordered reads the exhausted rows once

	seen := &statements{batch: map[*pgx.Conn][]statement{}, all: map[string][]statement{}}
	cfg := env.Pool.Config()
	cfg.ConnConfig.Tracer = seen
	traced, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer traced.Close()
	relayed := *env
	relayed.Pool = traced
	const batch = 50
	_, stopRelay := relayed.Relay(outbox.RelayConfig{BatchSize: batch, PollInterval: 50 * time.Millisecond})
	fixture.InsertBulk(t, env, "later", 10, 2*batch)
	id := env.Write(meshtest.Event("back"))[0].Row.ID
	_, stop := env.Handle(new(fixture.Sink).On("back"), new(fixture.Sink).On("later"))
	env.AwaitStatus(id, outbox.StatusDispatched)
	env.AwaitCount(outbox.StatusDispatched, 100+each+2*batch+1)
	stop()
	stopRelay()

	for _, all := range seen.all {
		tx := fixture.Begin(t, env.Pool)
		for _, s := range all[:len(all)-1] {
			if _, err := tx.Exec(t.Context(), s.sql, s.args...); err != nil {
				t.Fatal(err)
			}
		}
		last := all[len(all)-1]
		var data []byte
		if err := tx.QueryRow(t.Context(), `explain (analyze, format json) `+last.sql, last.args...).Scan(&data); err != nil {
			t.Errorf("%v: %s", err, last.sql)
		}
		fixture.Rollback(t, tx)
		var plans []struct{ Plan plan }
		if err := json.Unmarshal(data, &plans); err != nil || len(plans) == 0 {
			continue
		}
		most := 1001.0 // a portion of the purge, the largest of those that are read again and again
		for _, some := range []string{
			"as stranded",        // a portion of the search along all rows
			"with u as",          // failed ones, once a minute
			"filter (where due)", // a portion of those that may be published again
		} {
			if strings.Contains(last.sql, some) {
				most = each + 500
			}
		}
		if n := plans[0].Plan.reads(); n > most {
			t.Errorf("%v rows were read by: %s", n, last.sql)
		}
	}
}

// The test above makes new plans. This one watches those that a running relay has kept, whichever statements have one.
func TestRelayThatBeganWithAnEmptyTableReadsFewRowsOfALargeOne(t *testing.T) {
	t.Parallel()
	const settled = 5000
	env := meshtest.New(t)
	exec(t, env, `alter table mesh.outbox set (autovacuum_enabled = false)`)
	exec(t, env, `vacuum analyze mesh.outbox`)
	var mu sync.Mutex
	reads := map[string]float64{} // the most of one call, by statement
	explaining := *env
	explaining.Pool = pgtest.Explaining(t, env.Pool, func(explained []byte) {
		var call struct {
			Statement string `json:"Query Text"`
			Plan      plan
		}
		if err := json.Unmarshal(explained, &call); err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		reads[call.Statement] = max(reads[call.Statement], call.Plan.reads())
	})
	explaining.Relay(outbox.RelayConfig{BatchSize: 50})
	env.Handle(new(fixture.Sink).On("orders"))
	send := func() {
		for range 20 {
			env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
		}
	}
	send()
	exec(t, env, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status)
		select gen_random_uuid(), 'orders', 'order.created', 'order', '', '{}', 'application/json', '', 'dispatched' from generate_series(1, $1)`, settled)
	send()

	mu.Lock()
	defer mu.Unlock()
	settles := false
	for statement, n := range reads {
		settles = settles || strings.Contains(statement, "status = 'dispatched', tracked_status = null")
		if n > 1001 && !strings.Contains(statement, "tracked as (") { // the sweep and the search for stranded rows must pass every row
			t.Errorf("%v rows were read by: %s", n, statement)
		}
	}
	if !settles {
		t.Errorf("the statement that settles first successes is not among the %d that were explained", len(reads))
	}
}

// A relay keeps these plans while the table grows.
func TestPlansMadeForAnEmptyTableSuitALargeOne(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	exec(t, env, `vacuum analyze mesh.outbox`)
	tx := fixture.Begin(t, env.Pool)
	run := func(sql string) {
		t.Helper()
		if _, err := tx.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%v: %s", err, sql)
		}
	}
	settings, next, due := fixture.PlannedOnce()
	run(settings + "; prepare next_rows as " + next + "; prepare due_rows as " + due)
	calls := []string{
		`execute next_rows (10, 2000, pg_relation_filenode('mesh.outbox_seq_seq'), '{}')`,
		`execute due_rows ('replay', 2000, 10, '{orders}', '{}')`,
	}
	run(strings.Join(calls, "; "))
	run(`insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, tracked_status)
		select gen_random_uuid(), 'orders', 'order.created', 'order', '', '{}', 'application/json', '', (array['failed', 'replay', 'retry'])[1 + i / 1500]
		from generate_series(0, 4499) i`)
	for _, call := range calls {
		var plans []struct{ Plan plan }
		if err := tx.QueryRow(t.Context(), `explain (analyze, format json) `+call).Scan(&plans); err != nil {
			t.Fatal(err)
		}
		if n := plans[0].Plan.reads(); n != 10 {
			t.Errorf("%v rows were read for 10 by: %s", n, call)
		}
	}
	var text string
	if err := tx.QueryRow(t.Context(), `explain (verbose, format json) `+calls[1]).Scan(&text); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(text, "hashed SubPlan") || strings.Contains(text, "= ANY ($") {
		t.Errorf("the lists of consumers are not hashed: %s", text)
	}
}
