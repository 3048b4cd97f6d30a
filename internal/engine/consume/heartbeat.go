package consume

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/wire"
)

// heartbeat keeps unanswered messages alive on the server, settles those whose handler ignores
// its timeout, and hands back those that no handler gets to.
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
			// A message that waited as long as AckWait is better off with a process that has a slot free.
			r.handBack(0, r.sub.AckWait)
			r.handBack(r.sub.nearWindow(), surplusWait)
		}
	}
}

// shownAfter is how long a handler runs until the event's row says who works on it. Faster ones cost no message.
const shownAfter = 10 * time.Second

// show tells the row who works on the event, once its handler has run for a while.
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
	default: // the next look tries again
	}
}

// signs changes when the server may have missed the heartbeats for the held messages, and
// redelivered them elsewhere: with the connection, or when this process stood still.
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
		n++ // what the reconnect will count
	}
	return n + r.bus.Conn.Stats().Reconnects
}

// streamOf is when the stream was created that messages come from now.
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
