package registry

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

// Taps reads the mesh's taps.
func (reg *Registry) Taps(ctx context.Context) (taps.All, error) {
	return taps.Load(ctx, reg.Checkpoints.Bucket)
}

// removeTaps ends the copying for those of the consumers that are taps and have no other owner. It deletes their
// messages, which would keep the stream from being trimmed.
func (reg *Registry) removeTaps(ctx context.Context, consumers []string) error {
	removed, err := taps.Remove(ctx, reg.Checkpoints.Bucket, consumers, reg.bus.Now())
	if err != nil {
		return err
	}
	for _, consumer := range removed {
		if err := reg.purgeMessages(ctx, consumer); err != nil {
			return err
		}
	}
	return nil
}

// PurgeRemovedTap deletes the messages that a relay has sent while a tap was being removed. A skip without an owner
// stores no failure record, so a tap that returns would handle them.
func (reg *Registry) PurgeRemovedTap(ctx context.Context, consumer string) error {
	if _, owned, err := reg.Owner(ctx, consumer); owned || err != nil {
		return err
	}
	return reg.purgeMessages(ctx, consumer)
}

func (reg *Registry) purgeMessages(ctx context.Context, consumer string) error {
	names := reg.bus.Names
	for _, filter := range []string{names.EventSubject(consumer, "*"), names.EventSubject(consumer, "*.>"), names.ReplaySubject("*", consumer, ">")} {
		if _, err := reg.bus.JS.PurgeSubject(ctx, names.EventsStream(), filter); err != nil {
			return err
		}
	}
	return nil
}

// removeLostTap removes a tap whose durable NATS has lost. The relays go on copying for it.
func (reg *Registry) removeLostTap(ctx context.Context, name string) (found bool, err error) {
	all, err := reg.Taps(ctx)
	if err != nil {
		return false, err
	}
	var unclaimed []string
	for consumer, t := range all {
		if !t.RemovedAt.IsZero() || name != consumer && taps.Consumer(name, t.Source) != consumer {
			continue
		}
		owner, err := reg.ClaimedBy(ctx, consumer)
		if err != nil {
			return false, err
		}
		if owner == "" {
			unclaimed = append(unclaimed, consumer)
		}
	}
	return len(unclaimed) > 0, reg.removeTaps(ctx, unclaimed)
}

// throughTaps lets an operator name a tap's consumers by their sources.
func (reg *Registry) throughTaps(ctx context.Context, s *meshtype.SubscriptionState, named []string) ([]string, error) {
	all, err := reg.Taps(ctx)
	i := slices.IndexFunc(s.Consumers, func(c string) bool { return all[c].Source != "" })
	if err != nil || i < 0 {
		return named, err
	}
	tap := s.Name
	if s.Floor != nil { // the consumers keep the name with which the tap was declared
		for _, r := range s.Floor.Renames {
			if taps.Consumer(r.From, all[s.Consumers[i]].Source) == s.Consumers[i] {
				tap = r.From
			}
		}
	}
	var consumers []string
	for _, c := range named {
		if !taps.IsConsumerOf(c, tap) {
			c = taps.Consumer(tap, c)
		}
		consumers = append(consumers, c)
	}
	return union(consumers, nil), nil
}

// Convert gives the checkpoint of an owner to a tap that an old release has stored. If the tap stands, it gets the claims
// too, and a durable unless ackWait is 0. It is safe to repeat.
func (reg *Registry) Convert(ctx context.Context, f meshtype.Checkpoint, stands bool, ackWait time.Duration) error {
	durable := reg.bus.Names.OwnerDurable(f.Subscription)
	_, err := kv.Change(ctx, reg.Checkpoints.Bucket, durable, func(stored *meshtype.Checkpoint, found bool) bool {
		replaces := !found || stands && !slices.Equal(stored.Consumers, f.Consumers) // that of a former owner with this name
		if replaces {
			*stored = f
		}
		return replaces
	})
	if err != nil || !stands {
		return err
	}
	if err := reg.Checkpoints.Set(ctx, floors.Name.Key(f.Subscription), claim{Subscription: f.Subscription, Kind: meshtype.KindOwner, At: time.Now()}); err != nil {
		return err
	}
	if err := reg.Checkpoints.Claim(ctx, f.Subscription, f.Consumers); err != nil {
		return err
	}
	if _, exists, err := reg.Durable(ctx, durable); err != nil || exists || ackWait == 0 {
		return err
	}
	return reg.makeDurable(ctx, f, ackWait)
}
