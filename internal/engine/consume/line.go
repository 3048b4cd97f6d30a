package consume

import (
	"context"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
)

// This file has a process's part in keeping order. The relay sends one message of an aggregate at a time, so a process
// must only never run a message that may be out of date. Package internal/outbox/line has the protocol.

// A lineMarks is what the relay says about a message's place in its line.
type lineMarks struct {
	isHead   bool // the relay sends no later event of the aggregate until this message has an outcome
	followed bool // such events wait
	returned bool
	server   string // see [wire.HeaderServer]
}

func lineMarksOf(header nats.Header) lineMarks {
	if header.Get(wire.HeaderAfter) != wire.AfterNothing {
		return lineMarks{}
	}
	return lineMarks{
		isHead: true, followed: header.Get(wire.HeaderFollowed) != "", returned: header.Get(wire.HeaderReturned) != "", server: header.Get(wire.HeaderServer),
	}
}

// returnIfInDoubt gives the event back to its row unless it is surely its turn, and reports whether it did. The event's
// failure record must be loaded.
func (d *delivery) returnIfInDoubt(ctx context.Context) bool {
	switch {
	case !d.isInDoubt():
		return false
	case d.isCarried:
		d.putBack(ctx)
	case d.predatesRestart && d.meta.NumDelivered == 1: // if a process runs it, its heartbeats or its ack come first
		d.finish(ctx, settlement{answer: nakAfter(reclaimTime)})
	default:
		d.perform(ctx, new(d.returnToRow(d.attempt)))
	}
	return true
}

func (d *delivery) isInDoubt() bool {
	status := ""
	if d.record != nil && d.record.Generation == d.event.Generation && !d.carriesFunction {
		status = d.record.Status
	}
	switch {
	case !d.hasRow():
		return false
	case !d.line.isHead: // a refill's row is settled, and cannot take the event back
		return d.sub.Ordered && d.msg.Headers().Get(wire.HeaderAfter) != wire.AfterAnything && !wire.IsRefillByRecord(&d.event, d.onReplaySubject(), status)
	case !d.mayHaveBeenTaken():
		return false
	case d.run != nil: // any of its events may have crashed a process, unless the first has yet to succeed
		return d.isCarried || status != meshtype.RecordFailed
	}
	return status == "" && d.sub.database(&d.event) == nil // a success would be in the record or the inbox
}

// mayHaveBeenTaken reports whether another delivery of the message may have run a handler.
func (d *delivery) mayHaveBeenTaken() bool {
	return d.isRepeat || d.interruptions != d.r.interruptions()
}

// handedBack lists the heads that this process has nak'd without a success. If their next delivery comes here, nobody
// else has had them. Forgetting one is safe: it merely returns to its row, and so goes to the end of the stream.
type handedBack struct {
	mu   sync.Mutex
	next map[nextDelivery]bool // whether the event has waited in vain for a connection
}

type nextDelivery struct {
	seq, number, interruptions uint64
	stored                     int64
}

const maxHandedBack = 10_000

func (d *delivery) deliveryNumbered(number uint64) nextDelivery {
	return nextDelivery{d.meta.Sequence.Stream, number, d.interruptions, d.meta.Timestamp.UnixNano()}
}

// noteRepeat sets d.isRepeat for a message that has just arrived. Even a first delivery may be a repeat:
//   - A recreated durable delivers acked messages as new ones.
//   - A server that crashes forgets its latest deliveries, unless they are replicated.
//   - While this process was frozen, the message may have waited in its socket, and gone to another process.
func (d *delivery) noteRepeat() {
	r, stored := d.r, d.meta.Timestamp
	d.predatesRestart = d.line.server != "" && r.server.isLater(r, d.line.server, stored)
	d.isRepeat = d.predatesRestart || stored.Before(r.durableCreatedAt()) || r.heartbeats.lapsedLately() && r.bus.Now().Sub(stored) > r.sub.AckWait
	if d.meta.NumDelivered == 1 {
		return
	}
	h, key := &d.r.handedBack, d.deliveryNumbered(d.meta.NumDelivered)
	h.mu.Lock()
	defer h.mu.Unlock()
	starved, known := h.next[key]
	d.isRepeat = d.isRepeat || !known
	d.passesOn = starved
	delete(h.next, key)
}

// reclaimTime is how long a process needs at most to renew its messages, once a restarted server takes connections.
const reclaimTime = 3 * time.Second

// A serverRun is the run of the server that a runner is connected to.
type serverRun struct {
	mu    sync.Mutex
	name  string
	since time.Time // when the runner first met it
}

// isLater reports whether the server may have started after a message was stored. A process that is connected to another
// server than the relay cannot tell, and doubts only the messages that were stored before its connection.
func (s *serverRun) isLater(r *runner, storedBy string, stored time.Time) bool {
	name, since := s.meet(r)
	return name != storedBy && stored.Before(since)
}

func (s *serverRun) meet(r *runner) (name string, since time.Time) {
	name = wire.ServerRun(r.bus.Conn)
	s.mu.Lock()
	defer s.mu.Unlock()
	if name != s.name {
		s.name = name
		s.since = r.bus.Now()
	}
	return name, s.since
}

// cancelIfCutOff ends the run of a head that NATS is about to give to another process.
func (d *delivery) cancelIfCutOff(disconnected time.Duration) {
	if d.line.isHead && disconnected > d.sub.AckWait/2 && d.deadline.Load() != 0 && d.sub.database(&d.event) == nil {
		d.cancel(nats.ErrDisconnected)
	}
}

// noteNak adds the message to handedBack if it was nak'd.
func (d *delivery) noteNak() {
	if !d.line.isHead || d.isRepeat || !d.msg.wasNakked() || d.record != nil && d.record.Status == meshtype.RecordFailed {
		return
	}
	h := &d.r.handedBack
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next == nil || len(h.next) == maxHandedBack {
		h.next = map[nextDelivery]bool{}
	}
	h.next[d.deliveryNumbered(d.meta.NumDelivered+1)] = d.starved
}

func (r *runner) durableCreatedAt() time.Time {
	if created := r.durableCreated.Load(); created != nil {
		return *created
	}
	return time.Time{}
}

// keepWhileHanging delays the retry of a head whose plain handler was abandoned and still runs, and reports whether it
// did. The retry could succeed, and the abandoned handler would then write after later events.
func (d *delivery) keepWhileHanging(ctx context.Context, s settlement) bool {
	if !d.line.isHead || !d.abandoned.Load() || s.outcome.Exhausted || d.sub.database(&d.event) != nil || ctx.Err() != nil {
		return false
	}
	if !s.outcome.Postponed && !d.isCarried { // the row shows the failure, and goes on waiting for this message
		d.r.pool.outcomes.add(ctx, settlement{source: s.source, inbox: s.inbox, outcome: s.outcome})
		s.source = ""
	}
	d.kept.Store(&s)
	return true
}

// releaseKept passes on the settlement of keepWhileHanging once the handler has returned.
func (d *delivery) releaseKept() {
	if s := d.kept.Load(); s != nil && d.hasReturned.Load() && d.r.pool.outcomes.tryAdd(*s) {
		d.kept.Store(nil)
	}
}
