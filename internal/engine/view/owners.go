package view

import (
	"context"
	"errors"
	"maps"
	"time"

	"jetmesh/internal/engine/meshtype"
)

// relistAfter bounds how long the view misses a change of durables that leaves their number the same.
const relistAfter = 30 * time.Second

// A listing says what was known when the durables were last listed. A list costs about 1 kB for each durable, so the
// view asks for it only if it may have changed.
type listing struct {
	at        time.Time       // zero if a durable did not answer
	consumers int             // of the events stream
	names     map[string]bool // the subscriptions that had failure records
}

// refreshOwners learns which subscriptions own consumers. A removed one is remembered.
func (v *View) refreshOwners(ctx context.Context, last *listing) error {
	consumers := -1 // if the stream cannot be read, the list says why
	if events, err := v.bus.JS.Stream(ctx, v.bus.Names.EventsStream()); err == nil {
		consumers = events.CachedInfo().State.Consumers
	}
	v.mu.Lock()
	names := maps.Clone(v.mirror.Target().names)
	v.mu.Unlock()
	if time.Since(last.at) < relistAfter && consumers == last.consumers && maps.Equal(names, last.names) {
		return nil
	}
	durables, err := v.registry.Durables(ctx)
	if err != nil && !errors.As(err, new(*meshtype.UnansweredError)) {
		return err
	}
	if last.names == nil {
		v.learnFormerOwners(ctx)
	}
	*last = listing{consumers: consumers, names: names}
	if err == nil && consumers >= 0 {
		last.at = time.Now()
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, d := range durables {
		v.isOwner[d.Subscription] = true
		for _, consumer := range d.Consumers {
			v.owners[consumer] = d.Subscription
		}
	}
	return nil
}

// learnFormerOwners finds the owners that were renamed or removed before the view began. Their dead letters remain.
func (v *View) learnFormerOwners(ctx context.Context) {
	subs, err := v.registry.Subscriptions(ctx)
	if err != nil {
		v.bus.Log.Debug().Err(err).Msg("cannot list the former subscriptions")
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, s := range subs {
		if s.Kind == meshtype.KindOwner && s.Durable == nil {
			v.isOwner[s.Name] = true
		}
	}
}
