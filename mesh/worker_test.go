//go:build full

package mesh_test

import (
	"bytes"
	"context"
	"runtime"
	"sync"
	"testing"
	"time"

	"jetmesh/mesh"
)

// Handlers that follow each other run on as many goroutines as may run at once; one that ends its own is replaced.
func TestHandlersShareGoroutines(t *testing.T) {
	t.Parallel()
	e := start(t)
	var mu sync.Mutex
	goroutines := map[string]int{}
	sub := mesh.Handle(mesh.RawRoute("orders", ordered), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		stack := make([]byte, 64)
		name, _, _ := bytes.Cut(stack[:runtime.Stack(stack, false)], []byte(" ["))
		mu.Lock()
		goroutines[string(name)]++
		mu.Unlock()
		if d.TraceID == "ends" {
			runtime.Goexit()
		}
		return nil
	})
	sub.Concurrency = 2
	sub.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
	p := e.handle(sub)
	const events = 20
	for i := range events {
		ev := e.event("orders")
		ev.TraceID = "goes-on"
		if i == events/2 {
			ev.TraceID = "ends"
		}
		e.publish(ev)
		if o := e.awaitOutcome(ev.ID, 1); o.Succeeded() == (i == events/2) {
			t.Errorf("event %d: %+v", i, o)
		}
	}
	p.stop()
	handled := 0
	for _, n := range goroutines {
		handled += n
	}
	if handled != events || len(goroutines) > 3 {
		t.Errorf("%d handlers on goroutines %v", handled, goroutines)
	}
}
