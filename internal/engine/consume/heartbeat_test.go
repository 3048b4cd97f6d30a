package consume

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/expiry"
)

// After a lapse, the failure of a message that came before it counts no attempt, and its handler runs again.
func TestSlowStartIsNoLapseOfHeartbeats(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const ackWait = 3 * time.Second
		r := &runner{bus: &bus.Bus{Conn: new(nats.Conn)}, sub: &Subscription{AckWait: ackWait}}
		r.slots.r = r
		r.heartbeats.ackWait = ackWait
		r.heartbeats.beat()
		time.Sleep(ackWait * 5 / 6) // binding the durable

		go r.heartbeat(t.Context(), t.Context())
		time.Sleep(ackWait)
		if got := r.heartbeats.missed(); got != 0 {
			t.Errorf("got %d lapses, want none", got)
		}
	})
}

// The monotonic clock stands still while a machine is suspended.
func TestSuspensionOfTheMachineIsALapseOfHeartbeats(t *testing.T) {
	t.Parallel()
	h := heartbeats{ackWait: time.Hour}
	h.beat()
	h.due.Wall = expiry.After(time.Now(), -time.Minute).Wall
	if h.missed() != 1 || !h.lapsedLately() {
		t.Errorf("got %d lapses, want one", h.missed())
	}
}
