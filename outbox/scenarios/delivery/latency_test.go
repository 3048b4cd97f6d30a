//go:build full

package delivery

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A readCounter counts the relay's reads of events whose statement contains a text.
type readCounter struct {
	statements
	text        string
	calls, rows atomic.Int64
}

type tracedQuery struct{}

func (c *readCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	return context.WithValue(ctx, tracedQuery{}, q.SQL)
}

func (c *readCounter) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryEndData) {
	c.count(ctx.Value(tracedQuery{}).(string), q.CommandTag.RowsAffected())
}

func (c *readCounter) TraceBatchQuery(_ context.Context, _ *pgx.Conn, q pgx.TraceBatchQueryData) {
	c.count(q.SQL, q.CommandTag.RowsAffected())
}

func (c *readCounter) count(sql string, rows int64) {
	if strings.Contains(sql, "r.payload") && strings.Contains(sql, c.text) {
		c.calls.Add(1)
		c.rows.Add(rows)
	}
}

func countReads(t *testing.T, env *meshtest.Env, text string) (*meshtest.Env, *readCounter) {
	counted, c := *env, &readCounter{text: text}
	counted.Pool = pgtest.Reopen(t, env.Pool, func(cfg *pgx.ConnConfig) { cfg.Tracer = c })
	return &counted, c
}

func TestWaitingConsumersShareOneRead(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	const consumers, each = 8, 3
	var s fixture.Sink
	var subs []mesh.Subscription
	for i := range consumers {
		name := fmt.Sprint("orders-", i)
		subs = append(subs, s.On(name))
		env.Write(fixture.Events(name, each)...)
	}
	m, _ := env.Handle(subs...)
	meshtest.Await(t, "all durables", func() bool {
		list, err := engine.Of(m).Registry.Durables(t.Context())
		return err == nil && len(list) == consumers
	})
	exec(t, env, `update mesh.outbox set tracked_status = status`)
	exec(t, env, `update mesh.meta set relay_low = $1`, consumers*each+1)
	counted, reads := countReads(t, env, "as c (name, place)")
	counted.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusDispatched, consumers*each)
	if n := reads.calls.Load(); n != 1 {
		t.Errorf("%d reads for %d consumers", n, consumers)
	}
}

func TestStoppedRelayStoresItsPosition(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	absent, order := meshtest.Event("absent"), meshtest.Event("orders")
	round := 1
	for ; ; round++ { // a relay that stops tries for a second only
		_, stop := env.Relay(outbox.RelayConfig{})
		env.Write(absent, absent, order, order, order)
		env.AwaitCount(outbox.StatusDispatched, 3*round)
		stop()
		low := scan[int](t, env, `select relay_low from mesh.meta`)
		if low == 5*round+1 {
			break
		}
		if round == 5 {
			t.Fatalf("the next relay starts at %d, want %d", low, 5*round+1)
		}
	}
	env.Handle(s.On("absent"))
	env.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusDispatched, 5*round)
}

// The position of a killed relay lies behind rows that it has settled. A pending row and an open transaction lie among them.
func TestTakeoverSkipsSettledRowsAndMissesNone(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	const each = 250
	settled := func() {
		exec(t, env, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status)
			select gen_random_uuid(), 'orders', 'order.created', 'order', '', '{}', 'application/json', '', 'dispatched' from generate_series(1, $1)`, each)
	}
	fixture.Own(t, env, "orders")
	settled()
	tx := fixture.Begin(t, env.Pool)
	if _, err := outbox.New(nil).Write(t.Context(), tx, fixture.Apart("orders")); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		settled()
		env.Write(meshtest.Event("orders"))
	}
	counted, reads := countReads(t, env, "")
	counted.Relay(outbox.RelayConfig{BatchSize: 10})
	env.AwaitCount(outbox.StatusDispatching, 2)
	if err := tx.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatching, 3)
	if n := reads.rows.Load(); n < 3 || n > each {
		t.Errorf("the relay transferred %d of %d rows", n, 3*each)
	}
}
