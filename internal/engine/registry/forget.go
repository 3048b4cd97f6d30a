package registry

import (
	"context"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/floors"
)

// forgetFailures deletes a subscription's data in streams: records, decisions, its lease and dead letters.
func (reg *Registry) forgetFailures(ctx context.Context, subscription string) (done meshtype.Ended, err error) {
	if done.Records, err = reg.bus.JS.PurgeSubject(ctx, reg.ledger.Stream, reg.ledger.RecordSubject(subscription, "*")); err != nil {
		return done, err
	}
	if _, err = reg.bus.JS.PurgeSubject(ctx, reg.ledger.Stream, reg.ledger.RecordSubject(subscription, ">")); err != nil {
		return done, err
	}
	former, err := reg.FormerNames(ctx, subscription)
	if err != nil {
		return done, err
	}
	for _, name := range append(former, subscription) {
		var c claim
		if _, taken, err := reg.Checkpoints.Load(ctx, floors.Name.Key(name), &c); err != nil {
			return done, err
		} else if taken && name != subscription {
			continue // another subscription has the name now
		}
		n, err := reg.bus.JS.PurgeSubject(ctx, reg.bus.Names.DeadStream(), reg.bus.Names.DeadSubject(name, "*", ">"))
		done.DeadLetters += n
		if err != nil {
			return done, err
		}
	}
	return done, nil
}
