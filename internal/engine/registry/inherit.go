package registry

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/mesh"
)

// Inherit makes a new owner of a consumer resume where the consumer's latest removed owner stopped, if that one has
// left its checkpoint. It copies the checkpoint, the failure records and the pending replays, and leaves the removed
// owner unchanged. It refuses an unordered heir of an ordered owner. Call it before the heir's durable is
// created. It may be repeated.
func (reg *Registry) Inherit(ctx context.Context, heir, consumer string, ordered bool) error {
	former, err := reg.FormerOwner(ctx, consumer, heir)
	if former == nil {
		return err
	}
	if former.Ordered && !ordered {
		return check.Errorf("unordered", "must be left out, because the former owner %s is ordered, and its held events would run; "+
			"`jetmesh subs set --unordered` can end the order afterwards", former.Subscription)
	}
	// The checkpoint comes first, or the records would look like the leftovers of a forgotten subscription.
	checkpoint := &meshtype.Checkpoint{
		Subscription: heir, Kind: meshtype.KindOwner, Consumers: []string{consumer}, StreamCreated: former.StreamCreated, Seq: former.Seq,
		Ordered: former.Ordered,
		At:      former.At.Add(-time.Nanosecond), // an interrupted copy must not pass for the latest owner
	}
	if err := reg.Checkpoints.Set(ctx, reg.bus.Names.OwnerDurable(heir), checkpoint); err != nil {
		return err
	}
	return reg.passOn(ctx, former, checkpoint, consumer)
}

// FormerOwner returns the checkpoint of a consumer's latest removed owner, or nil. The next owner resumes there. It leaves
// out the subscription named but.
func (reg *Registry) FormerOwner(ctx context.Context, consumer, but string) (*meshtype.Checkpoint, error) {
	removed, err := reg.removedOwners(ctx, consumer, but)
	if len(removed) == 0 {
		return nil, err
	}
	return slices.MaxFunc(removed, func(a, b *meshtype.Checkpoint) int { return a.At.Compare(b.At) }), nil
}

// handBack lets the earlier owners of a subscription's consumers resume where it has stopped, should one return as in a
// rollback. They cannot catch up themselves: a handler may neither list checkpoints nor publish replays. Call it after
// the durable is deleted, and before the claims are released. It may be repeated.
func (reg *Registry) handBack(ctx context.Context, name string) error {
	var leaving meshtype.Checkpoint
	if _, _, err := reg.Checkpoints.Load(ctx, reg.bus.Names.OwnerDurable(name), &leaving); err != nil {
		return err
	}
	for _, consumer := range leaving.Consumers {
		owner, err := reg.ClaimedBy(ctx, consumer)
		if err != nil {
			return err
		}
		if owner != name {
			continue
		}
		earlier, err := reg.removedOwners(ctx, consumer, name)
		if err != nil {
			return err
		}
		for _, heir := range earlier {
			if err := reg.passOn(ctx, &leaving, heir, consumer); err != nil {
				return err
			}
		}
	}
	return nil
}

// passOn gives heir what former knows of one consumer. The heir's position stays, since it may have other consumers:
// its processes skip the messages that former has acked.
func (reg *Registry) passOn(ctx context.Context, former, heir *meshtype.Checkpoint, consumer string) error {
	if _, err := reg.ledger.MoveRecords(ctx, former.Subscription, heir.Subscription, except(former.Consumers, []string{consumer})); err != nil {
		return err
	}
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return err
	}
	info := stream.CachedInfo()
	assigned, err := reg.Assignment(ctx, former.Subscription)
	if err != nil {
		return err
	}
	var acked ackedMessages
	if sameStream(former, info) {
		acked = ackedMessages{UpTo: former.Seq, At: former.At}
	}
	next := acked.UpTo + 1
	acked = acked.with(assigned.Handled[consumer], info)
	if acked.UpTo > heir.Seq || !sameStream(heir, info) {
		_, err := reg.assign(ctx, heir.Subscription, func(a *Assignment) {
			if a.Handled == nil {
				a.Handled = map[string]ackedMessages{}
			}
			a.Handled[consumer] = acked.with(a.Handled[consumer], info)
		})
		if err != nil {
			return err
		}
	}
	return eachReplay(ctx, stream, reg.bus.Names.ReplaySubject(former.Subscription, consumer, ">"), next, math.MaxUint64, func(_ *jetstream.RawStreamMsg, e mesh.Event) error {
		id := wire.ReplayID(e.ID, heir.Subscription, e.Generation)
		return reg.bus.JS.PublishWithRetry(ctx, e.Message(reg.bus.Names.ReplaySubject(heir.Subscription, consumer, e.Type), id))
	})
}

// removedOwners returns the checkpoints that removed owners of the consumer have left, except that of one subscription.
func (reg *Registry) removedOwners(ctx context.Context, consumer, but string) (left []*meshtype.Checkpoint, err error) {
	list, err := reg.Subscriptions(ctx)
	for _, s := range list {
		removed := s.Durable == nil && s.Floor.RenamedTo == ""
		if removed && s.Kind == meshtype.KindOwner && s.Name != but && slices.Contains(s.Consumers, consumer) {
			left = append(left, s.Floor)
		}
	}
	return left, err
}
