//go:build full

package delivery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"

	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// transactionCounter counts single statements and batches, each of which is a transaction of the relay.
type transactionCounter struct {
	mu     sync.Mutex
	counts map[string]int // by the start of the last statement
}

func (c *transactionCounter) count(statement string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts != nil {
		c.counts[fmt.Sprintf("%.70q", statement)]++
	}
}

// during returns the counts of a span of time.
func (c *transactionCounter) during(d time.Duration) map[string]int {
	counts := map[string]int{}
	c.mu.Lock()
	c.counts = counts
	c.mu.Unlock()
	time.Sleep(d)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts = nil
	return counts
}

func (c *transactionCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	c.count(data.SQL)
	return ctx
}

func (c *transactionCounter) TraceBatchStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	c.count(data.Batch.QueuedQueries[data.Batch.Len()-2].SQL) // before the commit
	return ctx
}

func (*transactionCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (*transactionCounter) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (*transactionCounter) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)     {}

// restingRelay starts a relay and a subscriber, lets them handle an event, and waits until they are at rest. The channel
// gets the time at which each further event is handled.
func restingRelay(t *testing.T, configure func(*pgx.ConnConfig)) (*meshtest.Env, chan time.Time) {
	env := meshtest.New(t)
	env.Tuning = tuning.Default()
	handled := make(chan time.Time, 1)
	topic := mesh.Topic[int]{Type: "order.created", AggregateType: "order"}
	env.Handle(mesh.Handle(topic.Subscriber("orders", mesh.FromOldest), func(context.Context, mesh.Delivery[int]) error {
		handled <- time.Now()
		return nil
	}))
	env.Run("relay", fixture.RelayOn(t, env, pgtest.Reopen(t, env.Pool, configure)).Run)
	exec(t, env, `select mesh.publish('order.created', 'order', 'O-1', '1')`)
	<-handled
	time.Sleep(45 * time.Second)
	return env, handled
}

func TestIdleRelayOnlyRenewsAndProbes(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		var transactions transactionCounter
		restingRelay(t, func(c *pgx.ConnConfig) { c.Tracer = &transactions })
		counts := transactions.during(time.Minute)
		total := 0
		for _, n := range counts {
			total += n
		}
		const renewals, probes, upkeep = 48, 67, 10
		if total > renewals+probes+upkeep {
			t.Errorf("%d transactions in an idle minute: %v", total, counts)
		}
	})
}

func TestRestingRelayFindsWorkThatNobodyAnnounced(t *testing.T) {
	t.Parallel()
	const write, publish = `select mesh.write('orders', 'order.created', 'order', 'O-1', '1'`, `select mesh.publish('order.created', 'order', 'O-1', '1'`
	const schedule = `insert into mesh.scheduled (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, not_before)
		values (gen_random_uuid(), 'orders', 'order.created', 'order', 'O-1', '1', 'application/json', 't', now() + `
	const soon, later = 100 * time.Millisecond, 5 * time.Second
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, handled := restingRelay(t, func(c *pgx.ConnConfig) { // an application's choice must not slow the probe
			c.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
				return &pgconn.DeadlineContextWatcherHandler{Conn: conn.Conn(), DeadlineDelay: 5 * time.Second}
			}
		})
		for _, c := range []struct {
			statement   string
			due, within time.Duration
		}{
			{write + `)`, 0, time.Second},
			{publish + `)`, 0, time.Second},
			{schedule + `'100ms')`, soon, time.Second},
			{publish + `, not_before => now() + '100ms')`, soon, time.Second},
			{schedule + `'5s')`, later, soon},
			{publish + `, not_before => now() + '5s')`, later, soon},
			{`update mesh.outbox set status = 'pending', tracked_status = 'replay', generation = 1 where seq = 1`, 0, time.Second},
		} {
			due := time.Now().Add(c.due)
			exec(t, env, `set local jetmesh.notify = off; `+c.statement)
			if late := (<-handled).Sub(due); late < 0 || late > c.within {
				t.Errorf("%s: handled %s after its time, want at most %s", c.statement, late, c.within)
			}
			time.Sleep(5300 * time.Millisecond)
		}
	})
}

func TestLockedLogDoesNotHideWrittenEventsFromARestingRelay(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, handled := restingRelay(t, func(*pgx.ConnConfig) {})
		locker, err := env.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer locker.Rollback(t.Context())
		if _, err := locker.Exec(t.Context(), `lock table mesh.topic_event`); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			written := time.Now()
			exec(t, env, `set local jetmesh.notify = off; select mesh.write('orders', 'order.created', 'order', 'O-1', '1')`)
			if late := (<-handled).Sub(written); late > 1100*time.Millisecond {
				t.Errorf("handled after %s", late)
			}
			time.Sleep(4 * time.Second)
		}
	})
}

// A tunnel is a connection without deadlines, such as one through SSH.
type tunnel struct{ net.Conn }

func (tunnel) SetReadDeadline(time.Time) error { return errors.ErrUnsupported }

func TestRestingRelayBehindATunnelFindsEvents(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, handled := restingRelay(t, func(c *pgx.ConnConfig) {
			dial := c.DialFunc
			c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				return tunnel{conn}, err
			}
		})
		for _, statement := range []string{`select mesh.write('orders', `, `select mesh.publish(`} {
			written := time.Now()
			exec(t, env, statement+`'order.created', 'order', 'O-1', '1')`)
			if late := (<-handled).Sub(written); late > time.Second {
				t.Errorf("%s…: handled after %s", statement, late)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestGatherIsBounded(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	_, err := outbox.NewRelay(env.Pool, env.NewMesh(), outbox.RelayConfig{Gather: time.Second})
	if want := "mesh: relay.gather must be at most 100ms, not 1s"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
