package consume

import (
	"context"
	"strings"
	"time"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/wire"
	"jetmesh/mesh/meshtype"
)

// With HoldOnFailure, each message names the event that must have succeeded before it. The process returns a message to
// its outbox unless it has seen that success. Package outbox/internal/hold describes the protocol.

// recentSuccesses holds the ids of the latest events that succeeded in this process. Forgetting an id is safe: the
// aggregate's next event is merely returned to the outbox once. The slots' mutex guards both maps.
type recentSuccesses struct{ recent, older map[string]bool }

const maxRecentSuccesses = 1 << 15

func (s *recentSuccesses) add(id string) {
	if s.recent == nil || len(s.recent) == maxRecentSuccesses {
		s.older = s.recent
		s.recent = map[string]bool{}
	}
	s.recent[strings.Clone(id)] = true
}

func (s *recentSuccesses) has(id string) bool { return s.recent[id] || s.older[id] }

func (s *recentSuccesses) forget(id string) {
	delete(s.recent, id)
	delete(s.older, id)
}

// returnedEventDelay is the retry delay in the outcome of an event that is returned to its outbox. Only a relay before
// 0.3 applies it.
const returnedEventDelay = 30 * time.Second

// returnIfHeld returns the event to its outbox if HoldOnFailure does not allow it to run yet. It reports whether it
// returned the event.
func (d *delivery) returnIfHeld(ctx context.Context) bool {
	if !d.r.sub.HoldOnFailure || d.source() == "" || d.admitInOrder() {
		return false
	}
	o := d.outcome()
	o.Code = wire.CodeHeld
	o.Message = "the subscription sets HoldOnFailure, and this event waits for a relay of 0.3 or newer"
	o.RetryCount = d.currentRecord().RetryCount
	o.RetryIn = returnedEventDelay
	o.Postponed = true
	d.passedOver = true
	d.finish(ctx, settlement{source: d.source(), outcome: o, answer: message.Ack})
	return true
}

// admitInOrder reports whether the event may run because its predecessor is known to have succeeded. It also forgets
// any earlier success of the event itself.
func (d *delivery) admitInOrder() bool {
	d.r.slots.mu.Lock()
	defer d.r.slots.mu.Unlock()
	d.r.order.successes.forget(d.event.ID) // the event runs again, so later events wait for its new result
	status := ""
	if d.record != nil && d.record.Generation == d.event.Generation {
		status = d.record.Status
	}
	switch after := d.msg.Headers().Get(sibling.HeaderAfter); {
	case status == meshtype.RecordFailed && !d.record.Marked: // the event was allowed to run for an earlier attempt
		return true
	case after == "":
		// The message names no predecessor. Only a refill may run without one, because its outbox row is already
		// settled and cannot take the event back.
		return d.publishedAt().IsZero() && !d.event.Republished && status != meshtype.RecordReplaying
	default:
		return after == sibling.AfterNothing || d.r.order.successes.has(after)
	}
}
