package consume

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/obs/advice"
)

// From is the validated form of mesh.From: where a subscriber starts in a topic. The zero value means the oldest event.
type From struct {
	Now  bool
	Time time.Time
	// Asked, if set, is the moment that Now means, by this process's clock.
	Asked time.Time
	// Find, if set, supplies Time when the subscription binds. It is a pointer so that From stays comparable.
	Find *func(context.Context) time.Time
	// Retention is the retention that the subscriber's code declares for the topic, or 0 if it declares none.
	Retention time.Duration
}

func (f From) String() string {
	switch {
	case f.Now:
		return "now"
	case f.Time.IsZero():
		return "oldest"
	}
	return f.Time.Format(time.RFC3339Nano)
}

// A subscriberRegistrar stores the subscribers of a process in NATS. Subscriptions that bind at the same time share one
// update, because every update rewrites the mesh's index of subscribers.
type subscriberRegistrar struct {
	bus   *bus.Bus
	store subscribers.Store

	mu          sync.Mutex
	waiting     map[string]map[string]From // subscribed topics that are not stored yet, by consumer and type
	starts      map[Route]time.Time        // the time first chosen for each FromNow, so that a retry keeps it
	orderedPast sync.Map                   // the set of Routes on which an ordered subscription asks for past events

	turn   chan struct{}                     // held during an update; guards stored
	stored map[string]subscribers.Subscriber // the subscribers as last read, for restoring them if NATS loses its data
}

func newSubscriberRegistrar(b *bus.Bus) *subscriberRegistrar {
	return &subscriberRegistrar{
		bus: b, store: subscribers.Open(b.JS, b.Names), turn: make(chan struct{}, 1),
		waiting: map[string]map[string]From{}, starts: map[Route]time.Time{}, stored: map[string]subscribers.Subscriber{},
	}
}

// register returns once the topics of s are stored. It leaves out consumers that were moved to another subscription.
func (g *subscriberRegistrar) register(ctx context.Context, s *Subscription) error {
	if len(s.Topics) == 0 {
		return nil
	}
	consumers := s.Consumers()
	for r, from := range s.Topics {
		if s.Ordered && !from.Now && from.Find == nil && !advice.LateHistory.Ignored() { // a flow finds its start, and keeps early events
			g.orderedPast.Store(r, true)
		}
	}
	g.enqueue(findStarts(ctx, s.Topics), consumers)
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	g.mu.Lock()
	batch := maps.Clone(g.waiting)
	g.mu.Unlock()
	if !slices.ContainsFunc(consumers, func(c string) bool { return batch[c] != nil }) {
		return nil // another subscription's update has stored these topics
	}
	unreadable, err := g.update(ctx, batch)
	if err == nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		// A corrupt registration keeps waiting, and fails only its own subscription.
		maps.DeleteFunc(g.waiting, func(c string, _ map[string]From) bool { return batch[c] != nil && !unreadable.Has(c) })
		if slices.ContainsFunc(consumers, unreadable.Has) {
			err = unreadable
		}
	}
	if err != nil {
		return fmt.Errorf("mesh: register the topics of subscription %s: %w", s.Name, err)
	}
	return nil
}

func findStarts(ctx context.Context, topics map[Route]From) map[Route]From {
	topics = maps.Clone(topics)
	for r, from := range topics {
		if from.Find != nil {
			topics[r] = From{Time: (*from.Find)(ctx)}
		}
	}
	return topics
}

func (g *subscriberRegistrar) enqueue(topics map[Route]From, consumers []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	wanted := map[string]map[string]From{}
	for r, from := range topics {
		if !slices.Contains(consumers, r.Consumer) {
			continue
		}
		if _, resolved := g.starts[r]; !resolved {
			g.starts[r] = from.Time
			if from.Now {
				g.starts[r] = g.bus.Now().Add(-clockskew.Topics)
			}
			if !from.Asked.IsZero() {
				g.starts[r] = g.starts[r].Add(-time.Since(from.Asked))
			}
		}
		if wanted[r.Consumer] == nil {
			wanted[r.Consumer] = map[string]From{}
		}
		wanted[r.Consumer][r.EventType] = From{Time: g.starts[r], Retention: from.Retention}
	}
	maps.Copy(g.waiting, wanted)
}

// update stores the event types that each consumer newly subscribes to. It changes no stored start, and restores no
// type that an operator has removed.
func (g *subscriberRegistrar) update(ctx context.Context, batch map[string]map[string]From) (*subscribers.UnreadableError, error) {
	var added sync.Map // consumer → []string: the event types added by the latest call of the callback
	list, err := g.store.Update(ctx, slices.Sorted(maps.Keys(batch)), func(sub *subscribers.Subscriber) (changed bool) {
		if known, ok := g.stored[sub.Consumer]; ok {
			changed = sub.Merge(known)
		}
		var types []string
		for eventType, from := range batch[sub.Consumer] {
			changed = sub.Marks.Declare(eventType, from.Retention, g.bus.Now()) || changed
			if _, present := sub.Topics[eventType]; !present {
				_, inOrder := g.orderedPast.Load(Route{Consumer: sub.Consumer, EventType: eventType})
				sub.Set(eventType, subscribers.Topic{Start: from.Time, InOrder: inOrder})
				types = append(types, eventType)
			}
		}
		added.Store(sub.Consumer, types)
		return changed || len(types) > 0
	})
	unreadable, err := subscribers.SplitUnreadable(err)
	if err != nil {
		return nil, err
	}
	reports := sync.OnceValue(func() []subscribers.Report {
		reports, err := g.store.Reports(ctx)
		if err != nil {
			g.bus.Log.Debug().Err(err).Msg("cannot read the outboxes' reports on their topics")
		}
		return reports
	})
	for _, sub := range list {
		if unreadable.Has(sub.Consumer) {
			continue
		}
		g.logTombstones(sub, batch[sub.Consumer])
		g.stored[sub.Consumer] = sub
		types, _ := added.Load(sub.Consumer)
		for _, eventType := range types.([]string) {
			g.logSubscribed(sub.Consumer, eventType, sub.Topics[eventType].Start, reports())
		}
	}
	return unreadable, nil
}

// logTombstones warns once about each wanted type from which an operator has unsubscribed the consumer.
func (g *subscriberRegistrar) logTombstones(sub subscribers.Subscriber, wanted map[string]From) {
	for eventType := range wanted {
		if sub.Topics[eventType].Removed && !g.stored[sub.Consumer].Topics[eventType].Removed {
			g.bus.Log.Warn().Str("consumer", sub.Consumer).Str("type", eventType).
				Str("command", fmt.Sprintf("jetmesh topics subscribe %s %s --from now", sub.Consumer, eventType)).
				Msg("an operator has unsubscribed the consumer, so it gets no published events of this type: remove the handler, or run the command")
		}
	}
}

// logSubscribed logs a new subscriber, and warns about each outbox that has purged events after the subscriber's start.
// The warning identifies the outbox by its source and database, because a handler's NATS user may not read the names of
// outboxes.
func (g *subscriberRegistrar) logSubscribed(consumer, eventType string, start time.Time, reports []subscribers.Report) {
	log := g.bus.Log.With().Str("consumer", consumer).Str("type", eventType).Stringer("from", From{Time: start}).Logger()
	log.Info().Msg("subscribed")
	for _, report := range reports {
		if purged := report.PurgedUntil(eventType); !purged.IsZero() && !start.After(purged) {
			log.Warn().Str("source", report.Source).Str("database", report.Database()).Time("purged_until", purged).
				Msg("the subscriber starts before the oldest kept event, and does not get the purged ones")
		}
	}
}
