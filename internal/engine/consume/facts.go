package consume

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/message/bounds"
	"jetmesh/mesh"
)

// facts are what a delivery knows of its event. They cannot reach the runner, the clock or NATS, so their methods only
// decide. The delivery acts.
type facts struct {
	sub      *Subscription
	names    mesh.Names
	instance string

	msg       message
	meta      metadata
	line      lineMarks
	run       *run // nil unless the message has several events
	isCarried bool // the event is not the first of its run
	event     mesh.Event
	record    *meshtype.Record // nil if the event has never failed at this subscription

	attempt   int
	startedAt time.Time
	note      string                     // the text that the handler gave to mesh.Delivery.Note
	spared    bool                       // the run began within RetryFor, so its failure does not exhaust the event
	half      *gather.Half               // set once the event's batch was split
	lastCall  *invoke.LastCall           // set if the run is of OnExhausted
	clash     atomic.Pointer[clashError] // set if the inbox note under its key is of another action
	abandoned atomic.Bool                // its handler has ignored its context

	carriesFunction bool // see [facts.carryFunctionOver]
}

// onReplaySubject reports whether the message was sent to this subscription alone.
func (a *facts) onReplaySubject() bool {
	return strings.HasPrefix(strings.TrimPrefix(a.msg.Subject(), a.names.Prefix()), ".replay.")
}

// publishedAt is zero for a replay or a refill. A retry that has waited in its row comes on the same subject, but
// raises no generation.
func (a *facts) publishedAt() time.Time {
	if a.onReplaySubject() && a.event.Generation > 0 {
		return time.Time{}
	}
	return a.meta.Timestamp
}

// shown returns the event as its handler and its inbox note have it.
func (a *facts) shown() *mesh.Event { return taps.Original(&a.event) }

// shouldSkip reports whether to ack a message without running a handler. That is the case if the event was already
// handled before its consumer was moved here, if its consumer now has another owner, or if an old release has sent
// it while its consumer had no owner. The row then sends it again.
func (a *facts) shouldSkip() bool {
	moves := &a.sub.assigned
	return a.msg.Headers().Get(wire.HeaderUnowned) != "" ||
		moves.ID != "" && (slices.Contains(moves.Lost, a.event.Consumer) || moves.Handled[a.event.Consumer].Has(a.meta.Sequence.Stream, a.meta.Timestamp))
}

// republished reports whether the event was republished under another message id. It may then have a failure record
// even on its first delivery.
func (a *facts) republished() bool {
	return a.msg.Headers().Get(nats.MsgIdHdr) != a.event.MsgID()
}

// countsStart reports whether the run counts in the record's Starts. If a handler kills its process, these starts are the
// only evidence.
func (a *facts) countsStart() bool {
	return a.meta.NumDelivered > 1 || a.line.returned || a.functionIsDue()
}

// beginsRefill reports whether the run is a refill's, whose generation the failure record lacks. The record must get it
// before the handler starts. Otherwise the next refill would choose the same generation, and this run's success would
// answer for both.
func (a *facts) beginsRefill() bool {
	return a.record != nil && a.record.Generation < a.event.Generation && a.isRefill()
}

// runsAlone reports whether the event has timed out before or may kill its process. Either would harm a whole batch.
func (a *facts) runsAlone() bool {
	return a.record != nil && (a.record.ErrorCode == mesh.CodeTimeout || a.record.Starts > crashSuspectStarts)
}

// flowKey returns the key of a flow's request, unless it could not stand in a tracestate.
func (a *facts) flowKey() string {
	key := a.event.Headers[wire.FlowKeyHeader]
	if len(key) > bounds.MaxConsumer || strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' || r == ',' || r == '=' }) {
		return ""
	}
	return key
}

// mayHaveRun reports whether a handler may have been called for the event before.
func (a *facts) mayHaveRun() bool {
	sentAgain := a.event.Republished || a.line.returned || a.onReplaySubject()
	return a.meta.NumDelivered > 1 || a.attempt > 1 || sentAgain || a.half != nil
}

// isRefill reports whether the message is a refill's, which no row would send again.
func (a *facts) isRefill() bool {
	return wire.IsRefillByID(&a.event, a.msg.Headers().Get(nats.MsgIdHdr), a.sub.Name)
}

// hasRow reports whether the event can wait in its outbox row. The row is presumed to exist until the relay sends the
// message back with [wire.HeaderNoRow].
func (a *facts) hasRow() bool {
	return a.event.Source != "" && a.msg.Headers().Get(wire.HeaderNoRow) == ""
}

// onceInboxName returns the name of the inbox in which the relay can verify the delivery's success, or "" if there is
// none.
func (a *facts) onceInboxName() string {
	if db := a.sub.database(&a.event); db != nil {
		return db.Inbox()
	}
	if a.record != nil { // a redelivery may report the recorded success without running the handler
		return a.record.Inbox
	}
	return ""
}

// originID is the same for all subscribers' copies of a published event.
func (a *facts) originID() string {
	e := a.shown()
	return cmp.Or(e.Headers[mesh.PublishedIDHeader], e.ID)
}
