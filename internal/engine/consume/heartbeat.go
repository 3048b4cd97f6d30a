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
				d.show(now)
			}
			// Hand back messages that have waited for AckWait: another process may have a free slot.
			r.handBack(0, r.sub.AckWait)
			r.handBack(r.sub.nearWindow(), surplusWait)
		}
	}
}

// shownAfter is how long a handler runs before the event's row names its process. Faster handlers cost no extra
// message.
const shownAfter = 10 * time.Second

// show reports to the event's row which process is working on it, once the handler has run for shownAfter.
func (d *delivery) show(now time.Time) {
	limit := d.deadline.Load()
	if d.shown || limit == 0 || now.Sub(d.r.began) < time.Duration(limit)-d.r.sub.Timeout-abandonAfter+shownAfter {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.over || d.source() == "" {
		return
	}
	o := wire.Outcome{EventID: d.event.ID, Code: "working", Postponed: true, Working: &sibling.WorkingOn{Generation: d.event.Generation, Attempt: d.attempt}, StartedAt: d.startedAt}
	select {
	case d.r.pool.outcomes <- settled{source: d.source(), outcome: o}:
		d.shown = true
	default: // the queue is full; the next tick tries again
	}
}

// signs counts the times that the server may have missed heartbeats and redelivered this runner's messages elsewhere:
// disconnects, and stalls of this process.
func (r *runner) signs() uint64 {
	r.mu.Lock()
	lapses := r.lapsesLocked()
	r.mu.Unlock()
	return lapses + r.disconnects()
}

func (r *runner) lapsesLocked() uint64 {
	if time.Since(r.lastBeat) > r.sub.AckWait {
		return r.lapses + 1
	}
	return r.lapses
}

func (r *runner) disconnects() (n uint64) {
	if !r.bus.Conn.IsConnected() {
		n++ // the coming reconnect will raise the count
	}
	return n + r.bus.Conn.Stats().Reconnects
}

// streamOf returns the creation time of the stream that the runner pulls from now.
func (r *runner) streamOf() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stream
}

func (r *runner) noteBeat() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lapses = r.lapsesLocked()
	r.lastBeat = time.Now()
}

func (r *runner) snapshot() []*delivery {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.active)
}
