package ledger

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/slowlock"
)

// A DecisionWatcher tracks the open decisions of all of a mesh's subscriptions with one reader. It loads them all
// before the first delivery, and a runner reloads its own when it rebinds its durable.
type DecisionWatcher struct {
	l       *Ledger
	polling atomic.Bool // the reader has no consumer, so it learns of decisions late
	failing atomic.Bool // the reader has failed, and has not caught up since

	loadMu slowlock.Mutex
	loaded bool // the initial load succeeded

	mu              sync.Mutex
	open            map[string]map[string]bool  // by subscription and event id; false if the last listing lacked the decision
	callbacks       map[string]func([]Decision) // by subscription; called when the subscription may have new decisions
	relist          chan struct{}               // requests a new listing of the open decisions
	relistScheduled bool                        // a send on relist is scheduled
}

// relistDelay is how long to wait before notifying a runner of a decision again, because the record is stored after the
// decision.
const relistDelay = time.Second

// NewDecisionWatcher makes a watcher that knows no decision until Begin or Follow has read them.
func NewDecisionWatcher(l *Ledger) *DecisionWatcher {
	return &DecisionWatcher{l: l, open: map[string]map[string]bool{}, callbacks: map[string]func([]Decision){}, relist: make(chan struct{}, 1)}
}

// Has reports whether a decision about the event is open.
func (d *DecisionWatcher) Has(subscription, eventID string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, known := d.open[subscription][eventID]
	return known
}

// MayHave reports whether the event's record must be read before its handler starts.
func (d *DecisionWatcher) MayHave(subscription, eventID string) bool {
	return d.Lags() || d.Has(subscription, eventID)
}

// Lags reports whether Has may miss the latest decisions.
func (d *DecisionWatcher) Lags() bool { return d.polling.Load() || d.failing.Load() }

func (d *DecisionWatcher) setPolling(polling bool) {
	d.polling.Store(polling)
	if polling {
		d.l.bus.Log.Warn().Str("stream", d.l.Stream).Msg("NATS has no consumer left to watch operators' decisions, so each event costs one more request: raise max_consumers")
	} else {
		d.l.bus.Log.Info().Msg("watching operators' decisions again")
	}
}

// OnDecision registers fn to be called when a subscription gets decisions. Call it before any are loaded.
func (d *DecisionWatcher) OnDecision(subscription string, fn func([]Decision)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.callbacks[subscription] = fn
}

func (d *DecisionWatcher) add(msg *streamread.Message) {
	var changed func([]Decision)
	decisions := parseDecisions(msg.Data)
	d.mu.Lock()
	for _, one := range decisions {
		if d.open[one.Subscription] == nil {
			d.open[one.Subscription] = map[string]bool{}
		}
		d.open[one.Subscription][one.EventID] = true
		changed = d.callbacks[one.Subscription]
	}
	d.mu.Unlock()
	if changed != nil {
		changed(decisions)
	}
}

// scheduleRelist schedules a new listing of the open decisions.
func (d *DecisionWatcher) scheduleRelist() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.relistScheduled {
		return
	}
	d.relistScheduled = true
	time.AfterFunc(relistDelay, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.relistScheduled = false
		select {
		case d.relist <- struct{}{}:
		default:
		}
	})
}

// Begin loads the open decisions of all subscriptions. After one success it does nothing.
func (d *DecisionWatcher) Begin(ctx context.Context) error {
	d.loadMu.Lock()
	defer d.loadMu.Unlock()
	if d.loaded {
		return nil
	}
	err := d.Load(ctx, "*")
	d.loaded = err == nil
	return err
}

// Load reads the decisions about one subscription.
func (d *DecisionWatcher) Load(ctx context.Context, subscription string) error {
	return d.l.each(ctx, d.l.DecisionSubject(subscription, "*"), d.add)
}

// Follow keeps the set up to date until ctx ends. notice is called with the subject of each message.
func (d *DecisionWatcher) Follow(ctx context.Context, notice func(subject string)) {
	d.l.source(d.l.DecisionSubject("*", "*")).Follow(ctx, streamread.Follower{
		OnMessage: func(msg *streamread.Message) { d.add(msg); d.scheduleRelist(); notice(msg.Subject) },
		PollNow:   d.relist,
		OnPolling: d.setPolling,
		OnError: func(err error) {
			d.failing.Store(true)
			bus.LogTransient(d.l.bus.Log, err).Msg("cannot watch open operator decisions, retrying")
		},
		OnCaughtUp: func(streamread.Moment) {
			d.failing.Store(false)
			if err := d.dropClosed(ctx); err != nil && ctx.Err() == nil {
				bus.LogTransient(d.l.bus.Log, err).Msg("cannot list open operator decisions, retrying")
			}
		},
	})
}

// dropClosed forgets closed decisions, which the server does not announce, and reminds runners of the open ones.
func (d *DecisionWatcher) dropClosed(ctx context.Context) error {
	known := map[Decision]bool{}
	d.mu.Lock()
	for subscription, ids := range d.open {
		for id := range ids {
			known[Decision{Subscription: subscription, EventID: id}] = true
		}
	}
	d.mu.Unlock()
	if len(known) == 0 {
		return nil
	}
	err := d.l.each(ctx, d.l.DecisionSubject("*", "*"), func(msg *streamread.Message) {
		d.add(msg)
		for _, one := range parseDecisions(msg.Data) {
			delete(known, Decision{Subscription: one.Subscription, EventID: one.EventID})
		}
	})
	if err != nil {
		return err
	}
	d.forget(known)
	return nil
}

// forget drops the decisions that an earlier listing has found closed too, and reminds their runners first. A bulk action
// closes its decisions at once, so a runner may have looked for the records only before they were stored.
func (d *DecisionWatcher) forget(closed map[Decision]bool) {
	reminders := map[string]func([]Decision){}
	d.mu.Lock()
	for one := range closed {
		if fn := d.callbacks[one.Subscription]; fn != nil {
			reminders[one.Subscription] = fn
		}
	}
	d.mu.Unlock()
	for _, remind := range reminders {
		remind(nil)
	}
	kept := false
	d.mu.Lock()
	for one := range closed {
		if ids := d.open[one.Subscription]; ids[one.EventID] {
			ids[one.EventID] = false
			kept = true
		} else {
			delete(ids, one.EventID)
		}
	}
	d.mu.Unlock()
	if kept {
		d.scheduleRelist()
	}
}
