package consume

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
)

// A takeover is a period in which the durable may have unacked messages that this process does not hold.
type takeover struct {
	since   time.Time
	foreign bool   // another process held the messages, and may still ack some
	pending int    // unacked messages when the takeover began
	upTo    uint64 // last delivered stream sequence when the takeover began
	from    uint64 // last delivery number when the takeover began

	// asked is the state of the durable that resolvedLocked compares with, kept until its deliveries have all arrived.
	asked *jetstream.ConsumerInfo

	// pulled is how long the server has had a pull request since the last outage. Without one it redelivers nothing.
	pulled time.Duration

	grace    time.Duration // time to wait before first requesting redelivery
	recalls  int
	recalled time.Time // when redelivery was last requested
}

// takeoverMargin is added to AckWait, because the server notices overdue messages a little late.
const takeoverMargin = 2 * time.Second

const takeoverPollInterval = 100 * time.Millisecond

// handOverGrace lets the previous lease holder send its last acks. If redelivery were requested sooner, those events
// would run twice.
const handOverGrace = 5 * time.Second

// repeatNaksAfter is how long a takeover waits without a redelivery before it naks the missing messages again. It
// doubles with each repetition.
const repeatNaksAfter = time.Second

// beginTakeover starts a takeover of the messages that earlier lease holders left unacked. orderly means that the
// previous holder released the lease. It returns false if ctx ends or the connection is closed first.
func (o *order) beginTakeover(ctx, tenure context.Context, end context.CancelFunc, orderly bool) bool {
	var info *jetstream.ConsumerInfo
	if !o.r.pool.retryUntilDone(ctx, "look up the durable of an ordered subscription", func() (err error) {
		info, err = o.info(ctx)
		return err
	}) {
		return false
	}
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	o.tenure = tenure
	o.endTenure = end
	o.lanes = newAggregateQueues()
	o.lastDelivery = info.Delivered.Consumer
	o.lastRedelivery = time.Now()
	o.takeover = &takeover{since: time.Now(), foreign: !orderly, pending: info.NumAckPending, upTo: info.Delivered.Stream, from: o.lastDelivery}
	if orderly {
		o.takeover.grace = handOverGrace
	}
	return true
}

// info returns the durable's state. If the durable is missing, it returns an empty state, in which nothing was
// delivered.
func (o *order) info(ctx context.Context) (*jetstream.ConsumerInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	info, err := o.r.registry.DurableInfo(ctx, o.r.durableName())
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return &jetstream.ConsumerInfo{}, nil
	}
	return info, err
}

// completeTakeovers runs until ctx ends. During a takeover it polls the durable, and ends the takeover when all unacked
// messages have arrived. Between takeovers it looks for lost deliveries after each reconnect or leader change.
func (o *order) completeTakeovers(ctx context.Context) {
	breaks := o.r.breaks()
	for retry.Sleep(ctx, takeoverPollInterval) == nil {
		o.r.slots.mu.Lock()
		t := o.takeover
		o.r.slots.mu.Unlock()
		if t == nil && breaks == o.r.breaks() {
			continue
		}
		now := o.r.breaks()
		info, err := o.info(ctx)
		if t == nil {
			if err == nil {
				breaks = now
				o.takeOverLostDeliveries(info)
			}
			continue
		}
		o.r.slots.mu.Lock()
		if err != nil || info.Paused || now != breaks {
			breaks = now
			t.since = time.Now() // nothing was delivered meanwhile
			t.pulled = 0
		} else if info.NumWaiting > 0 {
			t.pulled += takeoverPollInterval
		}
		if err == nil && t == o.takeover && o.resolvedLocked(t, info) {
			o.takeover = nil
			o.r.log.Debug().Dur("after", time.Since(t.since)).Int("held", len(o.lanes.bySeq)).Msg("takeover complete: no other process holds an unacked message")
			for _, ln := range o.lanes.byKey {
				o.promoteLocked(ln)
			}
			o.r.slots.startLocked(o.tenure)
		}
		o.r.slots.mu.Unlock()
		if err == nil && !info.Paused {
			o.recallMissing(ctx, t, info)
		}
	}
}

// takeOverLostDeliveries begins a takeover if the latest deliveries were lost in a disconnect or a leader change.
// Normally the next delivery reveals such a gap, but there may be no next delivery.
func (o *order) takeOverLostDeliveries(info *jetstream.ConsumerInfo) {
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	if o.takeover == nil && o.lastDelivery < info.Delivered.Consumer {
		o.takeover = &takeover{since: time.Now()}
		o.r.slots.signalFreed()
	}
}

// recallMissing speeds up a takeover by asking the server to redeliver the missing messages. If that was not enough, it
// asks for all unacked messages and counts them again.
func (o *order) recallMissing(ctx context.Context, t *takeover, info *jetstream.ConsumerInfo) {
	o.r.slots.mu.Lock()
	recount := t.recalls > 0
	due := t == o.takeover && time.Since(t.since) >= t.grace
	if recount {
		// Request no redelivery while a handler runs: its ack could cross the redelivery, and the event would run
		// twice.
		due = due && len(o.r.heartbeats.list()) == 0 && min(time.Since(t.recalled), time.Since(o.lastRedelivery)) > retry.Delay(t.recalls, repeatNaksAfter, 32*repeatNaksAfter)
	}
	if due && recount {
		t.foreign = true
		t.pending = info.NumAckPending
		t.upTo = info.Delivered.Stream
		t.from = info.Delivered.Consumer
	}
	o.r.slots.mu.Unlock()
	if !due {
		return
	}
	if !recount {
		// Wait for deliveries that are still in transit, so that they are not requested again.
		retry.Sleep(ctx, takeoverPollInterval)
	}
	o.recall(ctx, info, recount)
	t.recalls++
	t.recalled = time.Now()
}

// resolvedLocked reports whether this process holds every unacked message.
func (o *order) resolvedLocked(t *takeover, info *jetstream.ConsumerInfo) bool {
	quiet := o.r.sub.AckWait + takeoverMargin
	mayHaveMore := info.NumAckPending > len(o.lanes.bySeq) && t.pulled < quiet
	if !mayHaveMore && time.Since(t.since) > quiet && time.Since(o.lastRedelivery) > takeoverMargin/2 {
		o.r.log.Info().Int("held", len(o.lanes.bySeq)).Int("unanswered", info.NumAckPending).Msg("AckWait has passed: messages that were not redelivered count as acked")
		return true
	}
	if t.foreign {
		// The other process may still ack messages, so count only those that were redelivered to this process.
		return t.pending <= o.countLocked(func(h *orderedMsg) bool { return h.arrival.Load().meta.Sequence.Consumer > t.from && h.seq <= t.upTo })
	}
	if t.asked == nil {
		t.asked = info
	}
	if o.lastDelivery < t.asked.Delivered.Consumer {
		return false // some deliveries have not arrived yet
	}
	all := o.countLocked(func(h *orderedMsg) bool { return h.deliverySeq <= t.asked.Delivered.Consumer }) >= t.asked.NumAckPending
	t.asked = nil
	return all
}

func (o *order) countLocked(counts func(*orderedMsg) bool) (n int) {
	for _, h := range o.lanes.bySeq {
		if counts(h) {
			n++
		}
	}
	return n
}
