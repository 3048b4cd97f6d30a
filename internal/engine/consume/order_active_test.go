package consume

import (
	"context"
	"testing"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/recall"
	"jetmesh/mesh/event"
)

// After a power cut, a new event may have a buffered one's sequence. Taken for a redelivery, it would be overtaken.
func TestAnotherEventUnderABufferedSequenceRestartsTheSubscription(t *testing.T) {
	t.Parallel()
	buffered := uuid.NewString()
	for id, restarts := range map[string]bool{buffered: false, uuid.NewString(): true} {
		r := &runner{sub: new(Subscription), bus: &bus.Bus{Conn: new(nats.Conn)}, recall: new(recall.Member)}
		o := &order{r: r, lanes: newAggregateQueues()}
		o.tenure, o.endTenure = context.WithCancel(t.Context())
		o.lanes.bySeq[7] = &orderedMsg{seq: 7, id: buffered}

		e := event.Event{ID: id, Consumer: "orders", Type: "order.made", AggregateType: "order", AggregateID: "1"}
		msg := e.Message("events.orders", id)
		msg.Sub = new(nats.Subscription)
		msg.Reply = "$JS.ACK.events.own_orders.1.7.1.1.0"
		o.take(t.Context(), msg)
		if restarted := o.tenure.Err() != nil; restarted != restarts {
			t.Errorf("restarted: %t, want %t", restarted, restarts)
		}
	}
}
