package consume

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

// maxConcurrentRecordWrites limits how many deliveries may give up their slot while they store a failure record. Any
// further deliveries keep their slot during the write.
const maxConcurrentRecordWrites = 512

// slots takes a runner's messages, and starts a handler for each while fewer than Concurrency run. Its mutex also guards
// the state that decides which delivery gets the next slot: [crashSuspects].
type slots struct {
	r     *runner
	freed chan struct{} // signalled when there is more room for messages

	mu         sync.Mutex
	waiting    tenantQueues // deliveries that wait for a slot
	busy       int          // slots in use, out of Concurrency
	storing    int          // deliveries that have freed their slot and are storing their record
	abandoned  int          // handlers that ignored their timeout and still run, without a slot
	started    int          // of those three, the deliveries whose handler has started; counted only with FairBy
	askingNATS int          // of the others, those that wait for their failure record; counted only with FairBy
	shares     slotShares
	surplus    surplusRoom
	stopped    bool
	workers    workers
	prefetch   prefetch
}

// A slotState says which counter of [slots] includes a started delivery: busy, storing or abandoned.
type slotState uint8

const (
	inSlot slotState = iota
	storingRecord
	abandonedHandler
)

// take accepts a message. Heartbeats keep it alive until it is acked or nak'd.
func (s *slots) take(handlers context.Context, msg *nats.Msg) {
	meta, err := metadataOf(msg)
	if err != nil {
		s.r.log.Error().Err(err).Msg("message without JetStream metadata")
		return
	}
	d := s.r.newDelivery()
	d.msg = message{nc: s.r.bus.Conn, raw: msg}
	d.meta = meta
	d.memory = messageMemory(msg)
	d.interruptions = s.r.interruptions()
	d.line = lineMarksOf(msg.Header)
	if d.line.isHead {
		d.noteRepeat()
	}
	d.readAt = d.startedAt
	d.incarnation = s.r.recall.Incarnation()
	d.streamCreated = s.r.streamCreatedAt()
	tenant := s.r.sub.tenantOf(msg.Header)
	s.mu.Lock()
	s.prefetch.arrived(d.memory, d.startedAt)
	if s.r.sub.FairBy != "" {
		s.surplus.noteDelivery(meta.Sequence.Consumer)
	}
	// A pull request that was presumed lost may still deliver, and bring more messages than there is room for.
	refused := s.stopped || d.passesOn || s.prefetchedLocked() >= s.r.sub.nearWindow()+s.prefetch.extra
	withheld := s.r.recall.Withholds(meta.Sequence.Stream)
	if !refused && !withheld {
		s.queueLocked(d, tenant)
		s.keepAliveLocked(d)
		s.startLocked(handlers)
	}
	s.mu.Unlock()
	if withheld {
		d.withhold()
	} else if refused {
		d.handBack()
	}
}

// keepAliveLocked sends heartbeats for a delivery's message and charges it to the memory budget, until [slots.forget].
func (s *slots) keepAliveLocked(d *delivery) {
	s.r.heartbeats.add(d)
	s.r.budget.charge(d, 1)
}

// startLocked starts handlers as far as there are slots.
func (s *slots) startLocked(handlers context.Context) {
	s.fillSlotsLocked(handlers)
	s.wakeLocked()
}

// fillSlotsLocked turns waiting deliveries into tasks. The caller must wake a worker.
func (s *slots) fillSlotsLocked(handlers context.Context) {
	s.r.suspects.nextLocked()
	for !s.waiting.isEmpty() && s.hasSlotLocked() {
		next := s.nextTenantLocked()
		if next < 0 {
			return
		}
		t := task{s.takeNextLocked(next), handlers}
		s.enterShareLocked(t.d, handlers)
		s.busy++
		s.r.running.Add(1)
		s.workers.tasks = append(s.workers.tasks, t)
	}
}

// hasSlotLocked reports whether a delivery that waits may take a slot now.
func (s *slots) hasSlotLocked() bool {
	return s.busy < s.r.sub.Concurrency && !s.stopped && s.r.gate.open()
}

// leaveSlot frees the slot of a delivery whose handler has returned, so that another handler can run while the failure
// record is stored. The message still counts against the prefetch window, so a process that cannot store records stops
// pulling.
func (s *slots) leaveSlot(handlers context.Context, d *delivery) slotState {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.storing == maxConcurrentRecordWrites {
		return inSlot
	}
	s.storing++
	s.busy--
	s.leaveShareLocked(d)
	s.startLocked(handlers)
	return storingRecord
}

// release frees the slot of a finished delivery, and returns the worker's next task. w is nil if the handler called
// runtime.Goexit.
func (s *slots) release(t task, state slotState, w worker) task {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch state {
	case inSlot:
		s.busy--
	case storingRecord:
		s.storing--
	case abandonedHandler:
		s.abandoned--
		t.d.share.tenant.abandoned--
	}
	s.leaveShareLocked(t.d)
	if t.d.counted {
		s.started--
	} else {
		s.prefetch.handled++
	}
	t.d.counted = true // the batch of an abandoned delivery may still start
	s.fillSlotsLocked(t.handlers)
	if s.hasRoomLocked() {
		s.signalFreed()
	}
	if w == nil {
		s.wakeLocked()
		return task{}
	}
	return s.nextTaskLocked(w)
}

// handBack naks the messages that have been waiting for a slot for at least the duration waited. If keep is positive, so
// many messages are exempt, and so is the surplus of slow tenants.
func (s *slots) handBack(keep int, waited time.Duration) {
	s.mu.Lock()
	var back []*delivery
	seen := 0
	s.waiting.changeAll(func(t *tenant) {
		if t.surplus && keep > 0 {
			return
		}
		t.waiting = slices.DeleteFunc(t.waiting, func(d *delivery) bool {
			seen++
			if seen <= keep || time.Since(d.startedAt) < waited {
				return false
			}
			back = append(back, d)
			return true
		})
	})
	if len(back) > 0 && !s.needsMoreRoomLocked() {
		s.surplus.size = s.r.sub.Concurrency // or it would take them all again
	}
	s.mu.Unlock()
	for _, d := range back {
		d.handBack()
	}
	s.signalFreed()
}

// abandonSlot frees the slot of a handler that does not return. It returns false, and leaves the slot taken, if
// Concurrency handlers already run without one.
func (s *slots) abandonSlot(handlers context.Context, d *delivery) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaveShareLocked(d)
	if s.abandoned == s.r.sub.Concurrency {
		return false
	}
	d.share.tenant.abandoned++
	s.abandoned++
	s.busy--
	s.startLocked(handlers)
	s.signalFreed()
	return true
}

// stop starts no more handlers and hands back the messages waiting for a slot.
func (s *slots) stop() {
	s.mu.Lock()
	s.stopped = true
	s.dismissLocked()
	s.mu.Unlock()
	s.handBack(0, 0)
}

// forget stops the heartbeats for a delivery whose message was acked or nak'd, or never will be.
func (s *slots) forget(d *delivery) {
	d.noteAck()
	d.noteNak()
	s.mu.Lock()
	if s.r.heartbeats.remove(d) && s.r.budget.charge(d, -1) {
		s.signalFreed()
	}
	s.r.suspects.forgetLocked(d)
	s.mu.Unlock()
}
