package consume

import (
	"maps"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
)

// arrivals decides when a takeover begins and ends. It sends nothing and reads no clock, so a model can test it.
//
// # What ends a takeover
//
// Handlers may start only while this process has seen every unacked message. NATS tells how many there are, but not
// which. That number must never be compared with the number of messages held here: one of those may have been acked or
// erased, and would stand in for a missing one. A takeover ends on one of three proofs instead:
//
//   - The gap is made up for. Deliveries are numbered without gaps, so k missing numbers hide at most k messages. A
//     message that first arrives as a redelivery was one of them. After k such messages none is left.
//   - The count has arrived. NATS says that n messages are unacked after delivery d. A message that it had delivered by
//     then, and delivers again after d, was among the n. After n such messages none is left. A gap after d must be made
//     up for as above, so an answer that is older than a gap does not close it.
//   - AckWait has passed. NATS has had a pull request all that time, and every delivery has arrived. So it has
//     redelivered each message that nobody keeps alive.
//
// A new holder of the lease starts with a count. So does a holder whose gap is not made up for, because a lost delivery
// repeated a known message, or went to a process that acked it. A count needs all messages again, also those held here.
//
// A cluster numbers a delivery at once, but reports and sends it only when it is replicated. If an ack comes in between,
// the message arrives after d and yet was not among the n. So a count leaves out the messages that this process has
// acked lately. It cannot know of a former holder's ack in that moment.
type arrivals struct {
	takeover       *takeover // nil between takeovers
	lastDelivery   uint64    // delivery number of the latest message
	lastRedelivery time.Time // when the latest redelivery arrived
	newest         uint64    // the highest stream sequence that has arrived, or that a takeover has covered
	jumps          uint64    // how often a delivery's number did not follow the previous one
}

// A takeover is a period in which the durable may have unacked messages that this process has not seen.
type takeover struct {
	// The messages up to a stream sequence and a delivery number are covered: they were seen, or are in the count.
	covered   jetstream.SequencePair
	unarrived int             // how many messages of the count have not arrived
	missing   int             // delivery numbers after the covered ones that are not made up for
	noted     map[uint64]bool // stream sequences that cannot lower unarrived or missing, or not again
	expected  uint64          // a delivery number that NATS has reported, and that may be lost
	backwards bool            // a delivery came late, or NATS has lost its state: only a new count helps

	// pulled is how long the server has had a pull request since the last gap or outage. Without one it redelivers
	// nothing.
	pulled     time.Duration
	pulledFrom uint64 // the server's last delivery number when that time began

	notBefore time.Time // of the first recall
	recalls   int       // since the last gap
	recalled  time.Time
}

// takeoverMargin is added to AckWait, because the server notices overdue messages a little late.
const takeoverMargin = 2 * time.Second

// repeatNaksAfter is how long a takeover waits without a redelivery before it counts again. It doubles with each
// repetition.
const repeatNaksAfter = time.Second

// newArrivals begins the takeover of a new lease holder, which has not pulled yet.
func newArrivals(info *jetstream.ConsumerInfo, now time.Time, grace time.Duration) arrivals {
	a := arrivals{takeover: &takeover{noted: map[uint64]bool{}, notBefore: now.Add(grace)}, lastRedelivery: now}
	a.count(info, nil)
	return a
}

// begin returns the running takeover, or else a new one.
func (a *arrivals) begin() *takeover {
	if a.takeover == nil {
		a.takeover = &takeover{covered: jetstream.SequencePair{Consumer: a.lastDelivery, Stream: a.newest}, noted: map[uint64]bool{}}
	}
	return a.takeover
}

// arrive notes a delivery, and reports whether its number was out of turn.
func (a *arrivals) arrive(meta metadata, now time.Time) (jumped bool) {
	number, seq := meta.Sequence.Consumer, meta.Sequence.Stream
	jumped = number <= a.lastDelivery || number > a.accountedFor()+1
	if jumped {
		a.noteJump(number)
	}
	a.lastDelivery = number
	a.newest = max(a.newest, seq)
	if meta.NumDelivered > 1 {
		a.lastRedelivery = now
	}
	t := a.takeover
	if t == nil || t.noted[seq] || number <= t.covered.Consumer {
		return jumped
	}
	t.noted[seq] = true
	if seq <= t.covered.Stream {
		t.unarrived--
	} else if meta.NumDelivered > 1 {
		t.missing--
	}
	return jumped
}

// accountedFor returns the delivery number up to which no further gap can appear.
func (a *arrivals) accountedFor() uint64 {
	if a.takeover == nil {
		return a.lastDelivery
	}
	return max(a.lastDelivery, a.takeover.covered.Consumer)
}

func (a *arrivals) noteJump(number uint64) {
	a.jumps++
	t := a.begin()
	t.pulled = 0
	if number <= a.lastDelivery {
		t.backwards = true
	} else {
		t.missing += int(number - a.accountedFor() - 1)
	}
	if number-1 > t.expected { // otherwise the gap was known, and its messages are being recalled
		t.recalls = 0
	}
}

// expect begins a takeover if the latest deliveries have not arrived. Normally the next delivery reveals such a gap,
// but there may be no next delivery.
func (a *arrivals) expect(info *jetstream.ConsumerInfo) {
	if a.accountedFor() < info.Delivered.Consumer {
		t := a.begin()
		t.expected = info.Delivered.Consumer
		t.recalls = 0
	}
}

// A question is what the process knew when it asked for the durable's state.
type question struct{ lastDelivery, jumps uint64 }

func (a *arrivals) ask() question { return question{a.lastDelivery, a.jumps} }

// isCurrent reports whether an answer is newer than every gap.
func (a *arrivals) isCurrent(q question, info *jetstream.ConsumerInfo) bool {
	return q.jumps == a.jumps && info.Delivered.Consumer >= q.lastDelivery
}

// count replaces the takeover's open questions with the server's number of unacked messages. The answer must be
// current. acked lists the stream sequences that this process has acked lately.
func (a *arrivals) count(info *jetstream.ConsumerInfo, acked []uint64) {
	t := a.takeover
	t.covered = jetstream.SequencePair{Consumer: info.Delivered.Consumer, Stream: info.Delivered.Stream}
	t.unarrived = info.NumAckPending
	t.missing = 0
	t.expected = 0
	t.backwards = false
	maps.DeleteFunc(t.noted, func(seq uint64, _ bool) bool { return seq <= t.covered.Stream })
	for _, seq := range acked {
		t.noted[seq] = true
	}
}

// observe takes the answer to one poll during a takeover. It reports whether AckWait has passed, so that the messages
// that did not come again count as acked.
func (a *arrivals) observe(q question, info *jetstream.ConsumerInfo, ackWait time.Duration, now time.Time) (outwaited bool) {
	t := a.takeover
	if a.isCurrent(q, info) && info.NumAckPending == 0 {
		a.count(info, nil)
		return false
	}
	if info.Paused {
		t.pulled = 0
	}
	if info.Paused || info.NumWaiting == 0 || q.jumps != a.jumps {
		return false
	}
	if t.pulled == 0 {
		t.pulledFrom = info.Delivered.Consumer
	}
	t.pulled += takeoverPollInterval
	overdue := t.pulled - ackWait - takeoverMargin
	if info.Delivered.Consumer > max(a.lastDelivery, t.pulledFrom) {
		if overdue > takeoverMargin { // the latest delivery is lost
			t.pulled = 0
		}
		return false
	}
	if overdue <= 0 || now.Sub(a.lastRedelivery) <= takeoverMargin/2 {
		return false
	}
	a.count(info, nil)
	t.unarrived = 0
	return true
}

// finish ends the takeover if it has its proof, and reports whether it did.
func (a *arrivals) finish() bool {
	t := a.takeover
	if t.backwards || t.unarrived > 0 || t.missing > 0 || a.lastDelivery < t.expected {
		return false
	}
	a.lastDelivery = a.accountedFor()
	a.newest = max(a.newest, t.covered.Stream)
	a.takeover = nil
	return true
}

// A recallKind says which unacked messages the server is asked to redeliver.
type recallKind int

const (
	recallNone recallKind = iota
	recallUnheld
	recallAll // for a new count
)

// nextRecall decides after a poll whether to ask for redeliveries, and starts the count for recallAll. idle means that no
// handler runs: its ack could cross the redelivery, and the event would run twice.
func (a *arrivals) nextRecall(q question, info *jetstream.ConsumerInfo, idle bool, acked func() []uint64, now time.Time) recallKind {
	t := a.takeover
	if info.Paused || q.jumps != a.jumps || now.Before(t.notBefore) {
		return recallNone
	}
	if t.recalls == 0 && (!t.backwards || !idle) {
		t.noteRecall(now)
		return recallUnheld
	}
	quiet := min(now.Sub(t.recalled), now.Sub(a.lastRedelivery))
	if !idle || t.recalls > 0 && quiet <= retry.Delay(t.recalls, repeatNaksAfter, 32*repeatNaksAfter) {
		return recallNone
	}
	if a.isCurrent(q, info) {
		a.count(info, acked())
	}
	t.noteRecall(now)
	return recallAll
}

func (t *takeover) noteRecall(now time.Time) {
	t.recalls++
	t.recalled = now
}
