package consume

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/markkeeper"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/retry"
)

func (pool *Pool) marks() marks.Store {
	return marks.In(pool.registry.Checkpoints.Bucket, pool.bus.Now)
}

func (pool *Pool) newMarkKeepers(subs []*Subscription) *markkeeper.Keepers {
	var handlers []markkeeper.Handler
	for _, s := range subs {
		for route := range s.Routes {
			handlers = append(handlers, markkeeper.Handler{
				Subscription: s.Name, Consumer: route.Consumer, EventType: route.EventType, Tap: s.Tap, DB: s.Databases[route],
			})
		}
	}
	return markkeeper.New(pool.bus, pool.marks(), handlers)
}

const repairPollInterval = 2 * time.Second

// repairs has the repairs that operators have approved, by consumer.
type repairs map[string]*marks.Loss

// followRepairs reads the repairs until ctx ends, if the process has an owner with transactional handlers. An operator
// can make any owner ordered. It reads them once before it returns, so that no such owner starts without them.
func (pool *Pool) followRepairs(ctx context.Context, subs []*Subscription, running *sync.WaitGroup) error {
	if !slices.ContainsFunc(subs, func(s *Subscription) bool { return !s.Tap && len(s.Databases) > 0 }) {
		return nil
	}
	read := func() error {
		all, err := pool.marks().Losses(ctx)
		if err != nil {
			return err
		}
		approved := repairs{}
		for _, l := range all.List {
			if !l.Tap && !l.ApprovedAt.IsZero() {
				approved[l.Consumer] = l
			}
		}
		pool.repairs.Store(&approved)
		return nil
	}
	if err := pool.retryUnreachable(ctx, "start", read); err != nil {
		return err
	}
	running.Go(func() {
		for range retry.Every(ctx, repairPollInterval) {
			if err := read(); err != nil && ctx.Err() == nil {
				pool.bus.Log.Debug().Err(err).Msg("cannot read the repairs of restored databases")
			}
		}
	})
	return nil
}

// repairPause is how long an event waits before it looks again whether its outbox has reopened its rows.
const repairPause = time.Second

// yieldToRepair keeps an ordered subscription's newer events behind those that a repair sends again. It reports whether
// the message needs no further work.
func (d *delivery) yieldToRepair(ctx context.Context) bool {
	approved := d.r.pool.repairs.Load()
	if approved == nil || d.ordered == nil || d.r.sub.Tap || (*approved)[d.event.Consumer] == nil {
		return false
	}
	part := (*approved)[d.event.Consumer].Asked(d.event.Source)
	switch {
	case part == nil:
		return false
	case part.Reopened == nil:
		d.finish(ctx, settlement{answer: nakAfter(repairPause)})
	case part.Reopened.Fence.Covers(d.meta.Sequence.Stream, d.meta.Timestamp) && !d.isRefill():
		d.passedOver = true
		d.finish(ctx, settlement{answer: message.Ack})
	default:
		return false
	}
	return true
}

// isRefill reports whether the message is a refill's, which no row would send again.
func (d *delivery) isRefill() bool {
	return wire.IsRefillByID(&d.event, d.msg.Headers().Get(nats.MsgIdHdr), d.r.sub.Name)
}
