//go:build full

package consume

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/mesh"
)

// Otherwise a slow NATS would let a fair process work on only two redeliveries at a time.
func TestFairProcessPullsWhileItsRedeliveriesWaitForNATS(t *testing.T) {
	t.Parallel()
	for name, wait := range map[string]func(*delivery, context.Context) bool{"read": (*delivery).due, "write": (*delivery).recordStart} {
		t.Run(name, func(t *testing.T) {
			pool := newPool(t)
			if err := pool.bus.JS.DeleteStream(t.Context(), pool.ledger.Stream); err != nil {
				t.Fatal(err)
			}
			asked := make(chan *nats.Msg, 100)
			_, err := pool.bus.Conn.Subscribe(">", func(msg *nats.Msg) {
				if msg.Reply != "" { // the advisories of the deleted stream have none
					trySend(asked, msg)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			r := newRunner(pool, &Subscription{Name: "orders", Concurrency: 16, FairBy: "tenant"})
			r.slots.busy = minFairAhead
			if r.slots.hasRoom() {
				t.Fatal("the process pulls although no handler has started")
			}
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan bool)
			go func() {
				done <- wait(&delivery{r: r, facts: facts{sub: r.sub, event: mesh.Event{ID: "e1"}, meta: metadata{NumDelivered: 2}}}, ctx)
			}()
			select {
			case <-asked:
			case <-time.After(time.Minute):
				t.Error("the delivery has not asked NATS")
			}
			if !r.slots.hasRoom() {
				t.Error("the process does not pull while a delivery waits for NATS")
			}
			cancel()
			<-done
			if r.slots.hasRoom() {
				t.Error("the process still pulls after the wait")
			}
		})
	}
}
