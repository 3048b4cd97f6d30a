package consume

import (
	"context"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/engine/expiry"
)

// heartbeats lists the deliveries whose messages a runner keeps alive. It also counts the lapses: the times that the
// runner sent no heartbeat for longer than AckWait.
type heartbeats struct {
	ackWait time.Duration

	mu       sync.Mutex
	active   []*delivery     // deliveries that are not acked or nak'd yet
	due      expiry.Deadline // of the next heartbeats; zero before the first
	lapses   uint64          // times that heartbeats stopped for longer than ackWait
	lapseEnd time.Time       // of the latest
}

func (h *heartbeats) add(d *delivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.active = append(h.active, d)
	d.activeIndex = len(h.active)
}

// remove takes d off the list, and reports whether it was listed.
func (h *heartbeats) remove(d *delivery) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if d.activeIndex == 0 {
		return false
	}
	n := len(h.active) - 1
	last := h.active[n]
	h.active[d.activeIndex-1] = last
	last.activeIndex = d.activeIndex
	h.active[n] = nil
	h.active = h.active[:n]
	d.activeIndex = 0
	return true
}

func (h *heartbeats) list() []*delivery {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.active)
}

// beat records that heartbeats are sent now.
func (h *heartbeats) beat() {
	h.mu.Lock()
	defer h.mu.Unlock()
	lapses := h.missedLocked()
	if lapses > h.lapses {
		h.lapseEnd = time.Now()
	}
	h.lapses = lapses
	h.due = expiry.After(time.Now(), h.ackWait)
}

// lapsedLately reports whether the process may still be reading what has reached it during a lapse.
func (h *heartbeats) lapsedLately() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.missedLocked() > h.lapses || time.Since(h.lapseEnd) < reclaimTime
}

// missed counts the lapses, including one that has not ended.
func (h *heartbeats) missed() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.missedLocked()
}

func (h *heartbeats) missedLocked() uint64 {
	if !h.due.Wall.IsZero() && h.due.Passed() {
		return h.lapses + 1
	}
	return h.lapses
}

// heartbeat extends the ack deadline of unacked messages, abandons handlers that ignore their timeout, and hands back
// messages that have waited too long for a slot.
func (r *runner) heartbeat(ctx, handlers context.Context) {
	r.heartbeats.beat() // or a slow start would count towards a lapse of the first messages
	beat := time.NewTicker(r.sub.AckWait / 3)
	defer beat.Stop()
	overdue := time.NewTicker(min(time.Second, r.sub.AckWait/3))
	defer overdue.Stop()
	defer r.busy.Store(nil)
	connectedAt := time.Now()
	disconnects, disconnectedAt := r.disconnects(), time.Time{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-beat.C:
			r.heartbeats.beat()
			for _, d := range r.heartbeats.list() {
				if err := d.msg.InProgress(); err != nil {
					r.log.Debug().Err(err).Msg("cannot send a heartbeat")
				}
			}
		case now := <-overdue.C:
			deliveries := r.heartbeats.list()
			r.slots.reviewTenants(handlers, deliveries, now)
			r.noteBusy(deliveries, now)
			connected := r.bus.Conn.IsConnected()
			if connected {
				connectedAt = now
			}
			if n := r.disconnects(); n != disconnects || !connected {
				disconnects, disconnectedAt = n, now
			}
			for _, d := range deliveries {
				d.cancelIfCutOff(now.Sub(connectedAt))
				if d.line.isHead && connected && now.Sub(disconnectedAt) < 3*reclaimTime {
					_ = d.msg.InProgress() // a restarted server may give it to another process; the next tick repeats this
				}
				if limit := d.deadline.Load(); limit != 0 && int64(now.Sub(r.began)) > limit {
					d.abandon(handlers)
				}
				d.reportWorking(now)
				d.releaseKept()
			}
			// Hand back messages that have waited for AckWait: another process may have a free slot.
			r.slots.handBack(0, r.sub.AckWait)
			r.slots.handBack(r.sub.nearWindow(), maxSurplusMessageWait)
		}
	}
}

// reportWorkingAfter is how long a handler must run before its process is recorded in the event's outbox row. The delay
// saves faster handlers the extra message.
const reportWorkingAfter = 10 * time.Second

// interruptions counts the times that the server may have missed heartbeats and redelivered this runner's messages
// elsewhere: disconnects, and stalls of this process.
func (r *runner) interruptions() uint64 {
	return r.heartbeats.missed() + r.disconnects()
}

func (r *runner) disconnects() (n uint64) {
	if !r.bus.Conn.IsConnected() {
		n++ // count the current disconnect now; the client counts it only on reconnect
	}
	return n + r.bus.Conn.Stats().Reconnects
}
