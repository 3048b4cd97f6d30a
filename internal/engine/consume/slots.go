package consume

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
)

// maxConcurrentRecordWrites bounds the deliveries that store their failure record without a slot. Further deliveries
// keep their slot.
const maxConcurrentRecordWrites = 512

// A slotState says which of the runner's counters includes a started delivery.
type slotState uint8

const (
	inSlot slotState = iota
	storingRecord
	abandonedHandler
)

// take accepts a message. Heartbeats keep it alive until it is acked or nak'd.
func (r *runner) take(handlers context.Context, msg *nats.Msg) {
	if r.order != nil {
		r.order.take(handlers, msg)
		return
	}
	d := &delivery{r: r, pulled: pulledMsg{nc: r.bus.Conn, msg: msg}, startedAt: time.Now(), interruptions: r.disconnects()}
	d.msg, d.incarnation = &d.pulled, r.recall.Incarnation()
	r.mu.Lock()
	d.interruptions, d.streamCreated = d.interruptions+r.missedBeatsLocked(), r.streamCreated
	r.prefetch.arrived(messageMemory(msg), d.startedAt)
	// A pull request that was presumed lost may still deliver, and bring more messages than there is room for.
	refused := r.stopped || len(r.waiting) >= r.sub.nearWindow()+r.prefetch.extra
	withheld := r.recall.Withholds(d.pulled.sequence)
	if !refused && !withheld {
		r.watchLocked(d)
		r.waiting = append(r.waiting, d)
		r.startLocked(handlers)
	}
	r.mu.Unlock()
	if withheld {
		d.withhold()
	} else if refused {
		d.handBack()
	}
}

// watchLocked keeps a delivery's message alive until [runner.forget].
func (r *runner) watchLocked(d *delivery) {
	r.active = append(r.active, d)
	d.activeIndex = len(r.active)
	r.chargeLocked(d, 1)
}

// startLocked starts handlers in the order of their messages, as far as there are slots.
func (r *runner) startLocked(handlers context.Context) {
	r.fillSlotsLocked(handlers)
	r.wakeLocked()
}

// fillSlotsLocked turns waiting deliveries into tasks. The caller must wake a worker.
func (r *runner) fillSlotsLocked(handlers context.Context) {
	r.nextSuspectLocked()
	for len(r.waiting) > 0 && r.hasSlotLocked() {
		if r.order != nil && (r.order.takeover != nil || !r.order.liveLocked()) {
			return
		}
		t := task{popFront(&r.waiting), handlers}
		if r.order != nil {
			if t.handlers = r.order.readyLocked(t.d); t.handlers == nil {
				continue
			}
		}
		r.busy++
		r.running.Add(1)
		r.workers.tasks = append(r.workers.tasks, t)
	}
}

// hasSlotLocked reports whether a delivery that waits may take a slot now.
func (r *runner) hasSlotLocked() bool {
	return r.busy < r.sub.Concurrency && !r.stopped && r.gate.open() && r.mayLoadLocked()
}

// leaveSlot frees the slot of a delivery whose handler has returned, while its record is stored. The message still counts as taken,
// so a process that cannot store records stops fetching. An ordered subscription's aggregate waits for the record.
func (r *runner) leaveSlot(handlers context.Context) slotState {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.storing == maxConcurrentRecordWrites {
		return inSlot
	}
	r.storing++
	r.busy--
	r.startLocked(handlers)
	return storingRecord
}

// release frees the slot of a finished delivery, and returns the worker's next task. passed says that the handler
// succeeded. w is nil if the handler called runtime.Goexit.
func (r *runner) release(t task, s slotState, passed bool, w worker) task {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.d.ordered != nil {
		r.order.endedLocked(t.d, passed)
	}
	switch s {
	case inSlot:
		r.busy--
	case storingRecord:
		r.storing--
	case abandonedHandler:
		r.abandoned--
	}
	r.prefetch.handled++
	r.fillSlotsLocked(t.handlers)
	if r.hasRoomLocked() {
		r.signalFreed()
	}
	if w == nil {
		r.wakeLocked()
		return task{}
	}
	return r.nextTaskLocked(w)
}

// handBack naks waiting messages that arrived at least waited ago, except for the first keep messages.
func (r *runner) handBack(keep int, waited time.Duration) {
	if r.order != nil {
		return // an ordered subscription naks its messages in handOver, after the last handler
	}
	r.mu.Lock()
	keep = min(keep, len(r.waiting))
	end := keep
	for end < len(r.waiting) && time.Since(r.waiting[end].startedAt) >= waited {
		end++
	}
	back := slices.Clone(r.waiting[keep:end])
	r.waiting = slices.Delete(r.waiting, keep, end)
	r.mu.Unlock()
	for _, d := range back {
		d.handBack()
	}
	r.signalFreed()
}

// abandonSlot frees the slot of a handler that does not return. It returns false, and leaves the slot taken, if
// Concurrency handlers already run without one.
func (r *runner) abandonSlot(handlers context.Context) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.abandoned == r.sub.Concurrency {
		return false
	}
	r.abandoned++
	r.busy--
	r.startLocked(handlers)
	r.signalFreed()
	return true
}

// stop starts no more handlers and hands back the messages waiting for a slot.
func (r *runner) stop() {
	r.mu.Lock()
	r.stopped = true
	r.dismissLocked()
	r.mu.Unlock()
	r.handBack(0, 0)
}

// forget stops the heartbeats for a delivery whose message was acked or nak'd, or never will be.
func (r *runner) forget(d *delivery) {
	d.noteAck()
	r.mu.Lock()
	if d.activeIndex > 0 {
		n := len(r.active) - 1
		last := r.active[n]
		r.active[d.activeIndex-1], last.activeIndex = last, d.activeIndex
		r.active[n], r.active, d.activeIndex = nil, r.active[:n], 0
		r.chargeLocked(d, -1)
	}
	if r.suspect == d {
		r.suspect = nil
		r.nextSuspectLocked()
	}
	if r.order != nil {
		r.order.forgetLocked(d)
	}
	r.mu.Unlock()
}
