package consume

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
)

const takeoverPollInterval = 100 * time.Millisecond

// handOverGrace lets the previous lease holder send its last acks. If redelivery were requested sooner, those events
// would run twice.
const handOverGrace = 5 * time.Second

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
	var grace time.Duration
	if orderly {
		grace = handOverGrace
	}
	o.arrivals = newArrivals(info, time.Now(), grace)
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

// completeTakeovers runs until ctx ends. During a takeover it polls the durable, has the missing messages redelivered,
// and ends the takeover when [arrivals] allows it. Between takeovers it looks for lost deliveries after each reconnect
// or leader change.
func (o *order) completeTakeovers(ctx context.Context) {
	breaks := o.r.breaks()
	for retry.Sleep(ctx, takeoverPollInterval) == nil {
		o.r.slots.mu.Lock()
		t, q := o.takeover, o.ask()
		o.r.slots.mu.Unlock()
		now := o.r.breaks()
		if t == nil && now == breaks {
			continue
		}
		info, err := o.info(ctx)
		kind := recallNone
		o.r.slots.mu.Lock()
		if t != nil && (err != nil || now != breaks) {
			t.pulled = 0 // nothing was delivered meanwhile
		}
		if err == nil && now != breaks {
			breaks = now
			o.expect(info)
			o.r.slots.signalFreed()
		}
		if err == nil && t != nil {
			kind = o.advanceLocked(q, info)
		}
		o.r.slots.mu.Unlock()
		if kind == recallUnheld {
			// Wait for deliveries that are still in transit, so that they are not requested again.
			retry.Sleep(ctx, takeoverPollInterval)
		}
		if kind != recallNone {
			o.recall(ctx, info, kind == recallAll)
			o.r.slots.mu.Lock()
			t.recalled = time.Now() // the naks may have taken long
			o.r.slots.mu.Unlock()
		}
	}
}

// advanceLocked ends the takeover if it can. Otherwise it returns which messages to recall now.
func (o *order) advanceLocked(q question, info *jetstream.ConsumerInfo) recallKind {
	if o.observe(q, info, o.r.sub.AckWait, time.Now()) {
		o.r.log.Info().Int("held", len(o.lanes.bySeq)).Int("unanswered", info.NumAckPending).Msg("AckWait has passed: messages that were not redelivered count as acked")
	}
	if !o.finish() {
		idle := len(o.r.heartbeats.list()) == 0
		return o.nextRecall(q, info, idle, o.r.recall.LatestAcks, time.Now())
	}
	o.r.log.Debug().Int("held", len(o.lanes.bySeq)).Msg("takeover complete: no other process holds an unacked message")
	for _, ln := range o.lanes.byKey {
		o.promoteLocked(ln)
	}
	o.r.slots.startLocked(o.tenure)
	return recallNone
}
