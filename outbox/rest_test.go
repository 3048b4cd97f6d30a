//go:build full

package outbox_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/testkit/faketime"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// transactionCounter counts single statements and batches, each of which is a transaction of the relay.
type transactionCounter struct{ atomic.Int64 }

func (c *transactionCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	c.Add(1)
	return ctx
}

func (c *transactionCounter) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	c.Add(1)
	return ctx
}

func (*transactionCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (*transactionCounter) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (*transactionCounter) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)     {}

// restingRelay starts a relay and a subscriber, lets them handle an event, and waits until they are at rest. The channel
// gets the time at which each further event is handled.
func restingRelay(t *testing.T, tracer pgx.QueryTracer) (*meshtest.Env, chan time.Time) {
	env := meshtest.New(t)
	handled := make(chan time.Time, 1)
	topic := mesh.Topic[int]{Type: "order.created", AggregateType: "order"}
	env.Handle(mesh.Handle(topic.Subscriber("orders", mesh.FromOldest), func(context.Context, mesh.Delivery[int]) error {
		handled <- time.Now()
		return nil
	}))
	env.Run("relay", relayOn(t, env, pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) { c.Tracer = tracer })).Run)
	exec(t, env, `select mesh.publish('order.created', 'order', 'O-1', '1')`)
	<-handled
	time.Sleep(45 * time.Second)
	return env, handled
}

func TestIdleRelayOnlyRenewsAndProbes(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		var transactions transactionCounter
		restingRelay(t, &transactions)
		transactions.Store(0)
		time.Sleep(time.Minute)
		const renewals, probes, upkeep = 48, 67, 10
		if n := transactions.Load(); n > renewals+probes+upkeep {
			t.Errorf("%d transactions in an idle minute", n)
		}
	})
}

func TestRestingRelayFindsWorkThatNobodyAnnounced(t *testing.T) {
	t.Parallel()
	const write, publish = `select mesh.write('orders', 'order.created', 'order', 'O-1', '1'`, `select mesh.publish('order.created', 'order', 'O-1', '1'`
	const soon, later = 100 * time.Millisecond, 5 * time.Second
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, handled := restingRelay(t, nil)
		for _, c := range []struct {
			statement   string
			due, within time.Duration
		}{
			{write + `)`, 0, time.Second},
			{publish + `)`, 0, time.Second},
			{write + `, not_before => now() + '100ms')`, soon, time.Second},
			{publish + `, not_before => now() + '100ms')`, soon, time.Second},
			{write + `, not_before => now() + '5s')`, later, soon},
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
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, handled := restingRelay(t, nil)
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

func TestGatherIsBounded(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	_, err := outbox.NewRelay(env.Pool, env.NewMesh(), outbox.RelayConfig{Gather: time.Second})
	if want := "mesh: relay.gather must be at most 100ms, not 1s"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
