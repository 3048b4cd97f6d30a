//go:build soak

package mesh_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/mesh"
)

// BenchmarkLimitAtADistance reports how many handlers of a backlog start in a second under Limit{Concurrency: 3}.
func BenchmarkLimitAtADistance(b *testing.B) {
	const ms, window = time.Millisecond, 10 * time.Second
	for _, c := range []struct {
		trip, handler time.Duration
		processes     int
		ordered       bool
	}{
		{30 * ms, 10 * ms, 1, false}, {30 * ms, 10 * ms, 3, false}, {30 * ms, 10 * ms, 8, false}, {30 * ms, 200 * ms, 3, false},
		{30 * ms, 10 * ms, 1, true}, {300 * ms, 10 * ms, 3, false}, {300 * ms, 10 * ms, 8, false}, {0, 10 * ms, 3, false},
	} {
		b.Run(fmt.Sprintf("trip=%s/handler=%s/processes=%d/ordered=%t", c.trip, c.handler, c.processes, c.ordered), func(b *testing.B) {
			e := start(b)
			var starts, running, served atomic.Int64
			handle := func(context.Context, mesh.Delivery[[]byte]) error {
				starts.Add(1)
				defer running.Add(-1)
				if running.Add(1) > 3 {
					b.Error("more than 3 handlers run")
				}
				time.Sleep(c.handler)
				return nil
			}
			sub := orders(handle)
			sub.Limit = mesh.Limit{Concurrency: 3}
			e.asHeads = c.ordered
			e.bind(sub)
			e.publishAtOnce(6000, func(int) mesh.Event { return e.event("orders") })
			var processes []*process
			for range c.processes {
				first := sync.OnceFunc(func() { served.Add(1) })
				own := orders(func(ctx context.Context, d mesh.Delivery[[]byte]) error { first(); return handle(ctx, d) })
				own.Limit = sub.Limit
				processes = append(processes, e.handleOn(e.distant(c.trip), own))
			}
			await(b, "the first handlers", func() bool { return starts.Load() > 3 })
			before := starts.Load()
			time.Sleep(window)
			b.ReportMetric(float64(starts.Load()-before)/window.Seconds(), "starts/s")
			b.ReportMetric(float64(served.Load()), "processes-served")
			for _, p := range processes {
				p.cancel()
			}
		})
	}
}
