package ledger

import (
	"context"
	"sync"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/jsx/streamread"
)

// A DecisionWatcher knows the open decisions about a mesh's subscriptions. One reader follows those of all subscriptions; open
// decisions are read before the first delivery, and by a runner whose durable is bound again, its own.
type DecisionWatcher struct {
	l *Ledger

	beginning sync.Mutex
	begun     bool // all were read

	mu   sync.Mutex
	open map[string]map[string]bool // by subscription and event id
	told map[string]func()          // by subscription: called when it may have got some
	look chan struct{}              // requests a new listing of the open decisions
	soon bool                       // such a request is scheduled
}

// decidedSoon is the delay before a runner is reminded of a decision, whose record is stored only after it.
const decidedSoon = time.Second

// NewDecisionWatcher makes a watcher that knows no decision until Begin or Follow has read them.
func NewDecisionWatcher(l *Ledger) *DecisionWatcher {
	return &DecisionWatcher{l: l, open: map[string]map[string]bool{}, told: map[string]func(){}, look: make(chan struct{}, 1)}
}

// Has reports whether a decision about the event is open.
func (d *DecisionWatcher) Has(subscription, eventID string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.open[subscription][eventID]
}

// OnDecision has fn called when a subscription gets decisions. It is called before any are read.
func (d *DecisionWatcher) OnDecision(subscription string, fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.told[subscription] = fn
}

func (d *DecisionWatcher) add(msg *streamread.Message) {
	var changed func()
	d.mu.Lock()
	for _, one := range parseDecisions(msg.Data) {
		if d.open[one.Subscription] == nil {
			d.open[one.Subscription] = map[string]bool{}
		}
		d.open[one.Subscription][one.EventID] = true
		changed = d.told[one.Subscription]
	}
	d.mu.Unlock()
	if changed != nil {
		changed()
	}
}

// lookSoon schedules a new listing of the open decisions.
func (d *DecisionWatcher) lookSoon() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.soon {
		return
	}
	d.soon = true
	time.AfterFunc(decidedSoon, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.soon = false
		select {
		case d.look <- struct{}{}:
		default:
		}
	})
}

// Begin reads the decisions about all subscriptions, once.
func (d *DecisionWatcher) Begin(ctx context.Context) error {
	d.beginning.Lock()
	defer d.beginning.Unlock()
	if d.begun {
		return nil
	}
	err := d.Load(ctx, "*")
	d.begun = err == nil
	return err
}

// Load reads the decisions about one subscription.
func (d *DecisionWatcher) Load(ctx context.Context, subscription string) error {
	return d.l.each(ctx, d.l.DecisionSubject(subscription, "*"), d.add)
}

// Follow keeps the set up to date until ctx ends. notice is called with the subject of each message.
func (d *DecisionWatcher) Follow(ctx context.Context, notice func(subject string)) {
	d.l.source(d.l.DecisionSubject("*", "*")).Follow(ctx, streamread.Follower{
		Take: func(msg *streamread.Message) { d.add(msg); d.lookSoon(); notice(msg.Subject) },
		Look: d.look,
		Failed: func(err error) {
			bus.LogTransient(d.l.bus.Log, err).Msg("cannot watch open operator decisions, retrying")
		},
		Current: func(streamread.Moment) {
			if err := d.drop(ctx); err != nil && ctx.Err() == nil {
				bus.LogTransient(d.l.bus.Log, err).Msg("cannot list open operator decisions, retrying")
			}
		},
	})
}

// drop forgets closed decisions, which the server does not announce, and reminds runners of the open ones.
func (d *DecisionWatcher) drop(ctx context.Context) error {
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
	d.mu.Lock()
	defer d.mu.Unlock()
	for one := range known {
		delete(d.open[one.Subscription], one.EventID)
	}
	return nil
}
