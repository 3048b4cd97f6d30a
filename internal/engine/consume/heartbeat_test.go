package consume

import (
	"testing"
	"testing/synctest"
	"time"
)

// After a lapse, the failure of a message that came before it counts no attempt, and its handler runs again.
func TestSlowStartIsNoLapseOfHeartbeats(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const ackWait = 3 * time.Second
		r := &runner{sub: &Subscription{AckWait: ackWait}}
		r.slots.r = r
		r.heartbeats.ackWait = ackWait
		r.heartbeats.last = time.Now()
		time.Sleep(ackWait * 5 / 6) // binding the durable

		go r.heartbeat(t.Context(), t.Context())
		time.Sleep(ackWait)
		if got := r.heartbeats.missed(); got != 0 {
			t.Errorf("got %d lapses, want none", got)
		}
	})
}
