package mesh

import (
	"context"
	"maps"
	"slices"
	"strings"

	"jetmesh/mesh/meshtype"
)

// forgetFailures deletes a subscription's data in streams: records, decisions, its lease and dead letters.
func (reg *Registry) forgetFailures(ctx context.Context, subscription string) (done meshtype.Ended, err error) {
	if done.Records, err = reg.bus.JS.PurgeSubject(ctx, reg.ledger.Stream, reg.ledger.RecordSubject(subscription, "*")); err != nil {
		return done, err
	}
	if _, err = reg.bus.JS.PurgeSubject(ctx, reg.ledger.Stream, reg.ledger.RecordSubject(subscription, ">")); err != nil {
		return done, err
	}
	former, err := reg.formerNames(ctx, subscription)
	if err != nil {
		return done, err
	}
	for _, name := range append(former, subscription) {
		var c claim
		if _, taken, err := reg.Checkpoints.Load(ctx, nameKey(name), &c); err != nil {
			return done, err
		} else if taken && name != subscription {
			continue // another subscription has the name now
		}
		n, err := reg.bus.JS.PurgeSubject(ctx, reg.bus.Names.DeadStream(), reg.bus.Names.DeadSubject(name, "*", ">"))
		if done.DeadLetters += n; err != nil {
			return done, err
		}
	}
	return done, nil
}

// Subscriptions are the names of those that have failure records.
func (v *View) Subscriptions() []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	var names []string
	for from := range v.origins {
		names = append(names, from.subscription)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Forget drops the view's entries for a subscription whose records were deleted. Otherwise the view notices the deletion
// within a minute, or later where there are very many records: the server does not announce purges.
func (v *View) Forget(subscription string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, s := range []*seen{v.seen, v.next} {
		if s == nil {
			continue
		}
		for key := range s.records {
			if strings.HasPrefix(key, subscription+".") {
				s.drop(key)
			}
		}
		maps.DeleteFunc(s.others, func(key string, _ bool) bool { return strings.HasPrefix(key, subscription+".") })
	}
}
