package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
)

// RefilterSubscription changes the consumers of a subscription. Call it before deploying code that has the new
// consumers.
//
// A durable has one position for all its consumers and cannot be rewound. So the durable is recreated at its
// checkpoint, or at the first stored message of an added consumer if that is earlier. The other consumers' events from
// that position on are handled again; the result again is their number.
//
// A consumer dropped from an owner is free for another owner, which starts at the consumer's oldest stored event. To
// hand a consumer over without repeating events, use outbox's Operator.Move.
func (reg *Registry) RefilterSubscription(ctx context.Context, name string, consumers []string, o meshtype.RefilterOptions) (again uint64, err error) {
	consumers = union(consumers, nil)
	if len(consumers) == 0 {
		return 0, check.Errorf("consumers", "are empty: to end the subscription, remove it")
	}
	for _, c := range consumers {
		err = errors.Join(err, check.Consumer(c))
	}
	if err != nil {
		return 0, err
	}
	s, err := reg.Subscription(ctx, name)
	if err != nil {
		return 0, err
	}
	if s.Floor != nil && s.Floor.RenamedTo != "" {
		return 0, fmt.Errorf("mesh: subscription %s was renamed to %s", name, s.Floor.RenamedTo)
	}
	if consumers, err = reg.throughTaps(ctx, &s, consumers); err != nil {
		return 0, err
	}
	if err := reg.checkIdle(ctx, s, o.Force); err != nil {
		return 0, err
	}
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return 0, err
	}
	list, err := reg.Durables(ctx)
	if err == nil {
		err = checkConsumersFree(name, consumers, list)
	}
	if err != nil {
		return 0, err
	}
	if err := reg.Checkpoints.Claim(ctx, name, consumers); err != nil {
		return 0, err
	}
	if err := reg.removeTaps(ctx, except(s.Consumers, consumers)); err != nil {
		return 0, err
	}

	durable := reg.bus.Names.OwnerDurable(name)
	checkpoint := meshtype.Checkpoint{}
	if s.Floor != nil {
		checkpoint = *s.Floor
	}
	var old *jetstream.ConsumerInfo
	if s.Durable != nil {
		if old, err = reg.DurableInfo(ctx, durable); err != nil {
			return 0, err
		}
		if checkpoint, err = reg.checkpointNow(ctx, durable); err != nil {
			return 0, err
		}
	}
	place, again, err := reg.refilterPosition(ctx, stream, checkpoint, consumers, o.KeepPlace)
	if err != nil {
		return 0, err
	}
	checkpoint, err = kv.Change(ctx, reg.Checkpoints.Bucket, durable, func(f *meshtype.Checkpoint, _ bool) bool {
		f.Subscription = name
		f.Kind = s.Kind
		f.Consumers = consumers
		f.StreamCreated = stream.CachedInfo().Created
		f.Seq = place
		f.At = stream.CachedInfo().TimeStamp
		return true
	})
	if err != nil {
		return 0, err
	}
	if err := reg.unassign(ctx, name); err != nil {
		return 0, err
	}
	if old != nil {
		if err := reg.DeleteDurable(ctx, durable); err != nil {
			return 0, err
		}
		if err := reg.makeDurable(ctx, checkpoint, old.Config.AckWait); err != nil {
			return 0, err
		}
	}
	return again, reg.releaseClaims(ctx, name, consumers)
}

// refilterPosition returns the sequence after which a refiltered durable must start, and how many acked messages of the
// remaining consumers it will redeliver.
func (reg *Registry) refilterPosition(ctx context.Context, stream jetstream.Stream, checkpoint meshtype.Checkpoint, consumers []string, keep bool) (place, again uint64, err error) {
	if sameStream(&checkpoint, stream.CachedInfo()) {
		place = checkpoint.Seq
	}
	if keep || place == 0 {
		return place, 0, nil
	}
	answered := place
	kept := []string{reg.bus.Names.ReplayFilter(checkpoint.Subscription)}
	for _, c := range consumers {
		if slices.Contains(checkpoint.Consumers, c) {
			kept = append(kept, reg.bus.Names.ConsumerFilter(c))
			continue
		}
		msg, err := streamread.Head(ctx, stream, 1, jetstream.WithGetMsgSubject(reg.bus.Names.ConsumerFilter(c)))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			continue
		}
		if err != nil {
			return 0, 0, fmt.Errorf("mesh: look for the first event of consumer %s: %w", c, err)
		}
		place = min(place, msg.Sequence-1)
	}
	again, err = countBetween(ctx, stream, kept, place+1, answered)
	return place, again, err
}
