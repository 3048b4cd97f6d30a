package consume

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/markkeeper"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/retry"
)

func (pool *Pool) marks() marks.Store {
	return marks.In(pool.registry.Checkpoints.Bucket, pool.bus.Now)
}

func (pool *Pool) makeMarkKeepers(subs []*Subscription) {
	var handlers []markkeeper.Handler
	for _, s := range subs {
		for route := range s.Routes {
			handlers = append(handlers, markkeeper.Handler{
				Subscription: s.Name, Consumer: route.Consumer, EventType: route.EventType, NotedFor: s.Sources[route.Consumer], DB: s.Databases[route],
			})
		}
	}
	pool.keepers = markkeeper.New(pool.bus, pool.marks(), handlers, func(subscription string) { trySend(pool.notices[subscription], struct{}{}) })
	for _, s := range subs {
		pool.noteCanWait(s)
	}
}

// noteCanWait tells the keepers whether a subscription waits after a loss. It then has no runner, so that it takes no
// event from the processes on another database.
func (pool *Pool) noteCanWait(s *Subscription) {
	runsFlows := slices.ContainsFunc(s.Consumers(), func(c string) bool { return strings.HasPrefix(c, wire.FlowConsumerPrefix) })
	pool.keepers.SetCanWait(s.Name, s.Ordered || runsFlows)
}

const repairPollInterval = 2 * time.Second

// followRepairs reads the repairs until ctx ends, if the process has an owner with transactional handlers. An operator
// can make any owner ordered. It reads them once before it returns, so that no such owner starts without them.
func (pool *Pool) followRepairs(ctx context.Context, subs []*Subscription, running *sync.WaitGroup) error {
	if !slices.ContainsFunc(subs, func(s *Subscription) bool { return len(s.Databases) > 0 }) {
		return nil
	}
	read := func() error { return pool.keepers.ReadRepairs(ctx) }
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

// repairPause is how long an event waits before it looks at the repairs again.
const repairPause = time.Second

// A repairStep is what a repair, or the need for one, means for a message.
type repairStep int

const (
	runNow    repairStep = iota
	runLater             // lost events must come first
	runResent            // the repair sends the event again, after the lost ones
)

func (d *delivery) repairStep() repairStep {
	keepers := d.r.pool.keepers
	repairs := keepers.Repairs()
	if repairs.Stops(d.sub.Name) {
		return runLater
	}
	if d.event.Type == wire.FlowTimerType && keepers.CanWait(d.sub.Name) && keepers.HoldsTimers(d.sub.database(&d.event)) {
		return runLater // the relay has sent it before it knew of the repair
	}
	loss := repairs.Approved(d.event.Consumer)
	if loss == nil || !d.sub.Ordered {
		return runNow
	}
	switch part := loss.Asked(d.event.Source); {
	case part == nil:
		return runNow
	case part.Reopened == nil:
		return runLater
	case part.Reopened.Fence.Covers(d.meta.Sequence.Stream, d.meta.Timestamp) && !d.isRefill():
		return runResent
	}
	return runNow
}

// yieldToRepair keeps newer events behind those that a repair sends again. It reports whether the message needs no further
// work.
func (d *delivery) yieldToRepair(ctx context.Context) bool {
	switch d.repairStep() {
	case runNow:
		return false
	case runLater:
		d.finish(ctx, settlement{answer: nakAfter(repairPause)})
	case runResent:
		d.perform(ctx, new(d.returnToRow(d.attempt)))
	}
	return true
}

// ComparesMark implements [handlerdb.Recall].
func (w *connectionWait) ComparesMark() bool {
	r := w.d.r
	return r.pool.keepers.CanWait(r.sub.Name) || !r.pool.bindings[r.sub.Name].admitted()
}

// AwaitsRepair implements [handlerdb.Recall]. The repairs may have changed while the event waited for its connection. They
// are asked last, because a doubt ends only once they are known.
func (w *connectionWait) AwaitsRepair(ctx context.Context, s handlerdb.Session) bool {
	d := w.d
	if d.r.pool.bindings[d.sub.Name].holdsBack() {
		if d.permit != nil {
			d.r.limiter.Refund(d.permit)
		}
		return true
	}
	keepers, db := d.r.pool.keepers, d.sub.database(&d.event)
	if keepers.Doubts(ctx, db, s) || d.repairStep() != runNow {
		return true
	}
	return d.line.isHead && keepers.MissesEarlier(ctx, db, s, d.sub.Name, &d.event, d.meta.Sequence.Stream)
}

// NoteEffect implements [handlerdb.Recall].
func (w *connectionWait) NoteEffect(key string, found bool) {
	d := w.d
	d.r.pool.keepers.NoteEffect(d.sub.database(&d.event), d.sub.Name, &d.event, key, found, time.Since(w.ended))
}
