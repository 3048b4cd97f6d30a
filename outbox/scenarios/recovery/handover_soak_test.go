//go:build soak

package recovery

import (
	"context"
	"encoding/json"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// JETMESH_TEST_UNOWNED sets the number of events. The relay is replaced when the owner has half of them.
func TestSoakHandoverOfManyEvents(t *testing.T) {
	const aggregates = 1000
	n, err := strconv.Atoi(os.Getenv("JETMESH_TEST_UNOWNED"))
	if err != nil {
		n = 100_000
	}
	l := &lateOwner{Env: meshtest.New(t), t: t}
	const insert = `
		insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, unowned, published_at, settled_at)
		select gen_random_uuid(), 'orders', 'order.created', 'order', i % $3, convert_to(i::text, 'UTF8'), 'application/json', 't',
			case when $4 then 'dispatched' else 'pending' end, nullif($4, false), case when $4 then now() end, case when $4 then now() end
		from generate_series($1::int, $2::int - 1) i`
	l.exec(insert, 0, n, aggregates, true)
	l.exec(`update mesh.meta set unowned_from = '{"orders": 1}', relay_low = $1`, n+1)
	l.exec(insert, n, n+aggregates, aggregates, false)

	var mu sync.Mutex
	var next [aggregates]int
	var handled, misplaced atomic.Int64
	owner := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		var i int
		if err := json.Unmarshal(d.Data, &i); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		if next[i%aggregates] != i/aggregates {
			misplaced.Add(1)
		}
		next[i%aggregates] = i/aggregates + 1
		handled.Add(1)
		return nil
	})
	l.Admin, _ = l.Handle(owner)
	l.awaitDurable("own_orders")

	began := time.Now()
	_, stop := l.Relay(outbox.RelayConfig{})
	const step = 20_000 // Await would lose patience with all at once
	for left := n; left > 0; left -= step {
		meshtest.Await(t, "the handover", func() bool {
			return scan[bool](t, l.Env, `select coalesce((unowned_from ->> 'orders')::int >= $1, true) from mesh.meta`, n-left+step)
		})
	}
	t.Logf("%d rows were pending after %s", n, time.Since(began))
	for want, replaced := 0, false; want < n+aggregates; {
		want = min(want+step, n+aggregates)
		meshtest.Await(t, "the owner", func() bool { return handled.Load() >= int64(want) })
		if want >= n/2 && !replaced {
			stop()
			l.Relay(outbox.RelayConfig{})
			replaced = true
		}
	}
	t.Logf("handled after %s", time.Since(began))
	l.AwaitCount(outbox.StatusDispatched, n+aggregates)
	if handled.Load() != int64(n+aggregates) || misplaced.Load() > 0 {
		t.Errorf("handled %d of %d events, %d out of order", handled.Load(), n+aggregates, misplaced.Load())
	}
}
