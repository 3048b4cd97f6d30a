package mesh_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// withoutAckWait makes a test fail in which a message waits for AckWait.
func withoutAckWait(s mesh.Subscription) mesh.Subscription {
	s.AckWait = time.Hour
	s.Concurrency = 2
	return s
}

func TestSuspectsRunOneAfterTheOtherAndHoldUpNobody(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"plain", "ordered", "limited"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			e := start(t)
			var running, calls atomic.Int64
			proceed, allow := context.WithCancel(t.Context())
			defer allow()
			sub := withoutAckWait(orders(func(_ context.Context, d mesh.Delivery[[]byte]) error {
				if d.AggregateID == "bystander" {
					return nil
				}
				calls.Add(1)
				if running.Add(1) > 1 {
					t.Error("two suspects run at once")
				}
				<-proceed.Done()
				running.Add(-1)
				return nil
			}))
			e.asHeads = mode == "ordered"
			if mode == "limited" {
				sub.Limit = mesh.Limit{Concurrency: 2, Rate: 100}
			}
			e.bind(sub)
			const n = 12
			for i := range n {
				ev := e.eventOf(fmt.Sprint("suspect-", i))
				e.putRecord(meshtype.Record{Subscription: "orders", EventID: ev.ID, Status: meshtype.RecordStarted, Starts: 2})
				e.publish(ev)
			}
			c, err := e.js.Consumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders"))
			if err != nil {
				t.Fatal(err)
			}
			var naks []func() error
			for range n {
				msg, err := c.Next()
				if err != nil {
					t.Fatal(err)
				}
				naks = append(naks, msg.Nak)
			}
			for _, nak := range naks {
				if err := nak(); err != nil {
					t.Fatal(err)
				}
			}
			first := e.handle(sub)
			await(t, "all suspects to be taken", func() bool { return e.durable("orders").NumRedelivered == n && calls.Load() == 1 })
			bystander := e.eventOf("bystander")
			last := e.publish(bystander)
			e.awaitFinal(bystander.ID)

			first.cancel() // hands back the waiting ones
			allow()
			first.stop()
			e.handle(sub)
			e.awaitSettled("orders", last)
			if calls.Load() != n {
				t.Errorf("%d calls for %d suspects", calls.Load(), n)
			}
		})
	}
}
