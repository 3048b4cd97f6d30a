package consume

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/wire"
)

// heartbeat extends the ack deadline of unacked messages, abandons handlers that ignore their timeout, and hands back
// messages that have waited too long for a slot.
func (r *runner) heartbeat(ctx, handlers context.Context) {
	beat := time.NewTicker(r.sub.AckWait / 3)
	defer beat.Stop()
	overdue := time.NewTicker(min(time.Second, r.sub.AckWait/3))
	defer overdue.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-beat.C:
			r.noteBeat()
			if r.order != nil {
				r.order.beat()
				continue
			}
			for _, d := range r.snapshot() {
				if err := d.msg.InProgress(); err != nil {
					r.log.Debug().Err(err).Msg("cannot send a heartbeat")
				}
			}
		case now := <-overdue.C:
			for _, d := range r.snapshot() {
				if limit := d.deadline.Load(); limit != 0 && int64(now.Sub(r.began)) > limit {
					d.abandon(handlers)
				}
				d.reportWorking(now)
			}
			// Hand back messages that have waited for AckWait: another process may have a free slot.
			r.handBack(0, r.sub.AckWait)
			r.handBack(r.sub.nearWindow(), maxSurplusMessageWait)
		}
	}
}

// reportWorkingAfter is how long a handler runs before the event's row names its process. Faster handlers cost no extra
// message.
const reportWorkingAfter = 10 * time.Second

// reportWorking reports to the event's row which process is working on it, once the handler has run for
// reportWorkingAfter.
func (d *delivery) reportWorking(now time.Time) {
	limit := d.deadline.Load()
	if d.reportedWorking || limit == 0 || now.Sub(d.r.began) < time.Duration(limit)-d.r.sub.Timeout-abandonAfter+reportWorkingAfter {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.settling || d.source() == "" || d.deadline.Load() != limit { // after a split, the next run writes d's fields
		return
	}
	o := wire.Outcome{EventID: d.event.ID, Code: "working", Postponed: true, Working: &sibling.WorkingOn{Generation: d.event.Generation, Attempt: d.attempt}, StartedAt: d.startedAt}
	select {
	case d.r.pool.outcomes <- settlement{source: d.source(), outcome: o}:
		d.reportedWorking = true
	default: // the queue is full; the next tick tries again
	}
}

// interruptions counts the times that the server may have missed heartbeats and redelivered this runner's messages
// elsewhere: disconnects, and stalls of this process.
func (r *runner) interruptions() uint64 {
	r.mu.Lock()
	lapses := r.missedBeatsLocked()
	r.mu.Unlock()
	return lapses + r.disconnects()
}

func (r *runner) missedBeatsLocked() uint64 {
	if time.Since(r.lastBeat) > r.sub.AckWait {
		return r.missedBeats + 1
	}
	return r.missedBeats
}

func (r *runner) disconnects() (n uint64) {
	if !r.bus.Conn.IsConnected() {
		n++ // count the current disconnect now; the client counts it only on reconnect
	}
	return n + r.bus.Conn.Stats().Reconnects
}

// streamCreatedAt returns the creation time of the stream that the runner pulls from now.
func (r *runner) streamCreatedAt() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.streamCreated
}

func (r *runner) noteBeat() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.missedBeats = r.missedBeatsLocked()
	r.lastBeat = time.Now()
}

func (r *runner) snapshot() []*delivery {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.active)
}
