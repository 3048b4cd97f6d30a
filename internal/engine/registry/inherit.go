package registry

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// Inherit makes a new owner of a consumer resume where the consumer's latest removed owner stopped, if that one has
// left its checkpoint. It copies the checkpoint, the failure records and the pending replays, and leaves the removed
// owner unchanged. Call it before the heir's durable is created. It may be repeated.
func (reg *Registry) Inherit(ctx context.Context, heir, consumer string) error {
	former, err := reg.formerOwner(ctx, heir, consumer)
	if former == nil {
		return err
	}
	// The checkpoint comes first, or the records would look like the leftovers of a forgotten subscription.
	err = reg.Checkpoints.Set(ctx, reg.bus.Names.OwnerDurable(heir), meshtype.Checkpoint{
		Subscription: heir, Kind: meshtype.KindOwner, Consumers: []string{consumer}, StreamCreated: former.StreamCreated, Seq: former.Seq,
		At: former.At.Add(-time.Nanosecond), // an interrupted copy must not pass for the latest owner
	})
	if err != nil {
		return err
	}
	if _, err := reg.ledger.MoveRecords(ctx, former.Subscription, heir, except(former.Consumers, []string{consumer})); err != nil {
		return err
	}
	assigned, err := reg.Assignment(ctx, former.Subscription)
	if err != nil {
		return err
	}
	if handled, moved := assigned.Handled[consumer]; moved {
		if _, err := reg.assign(ctx, heir, func(a *Assignment) { a.Handled = map[string]ackedMessages{consumer: handled} }); err != nil {
			return err
		}
	}
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return err
	}
	next := uint64(1)
	if sameStream(former, stream.CachedInfo()) {
		next = former.Seq + 1
	}
	return eachReplay(ctx, stream, reg.bus.Names.ReplaySubject(former.Subscription, consumer, ">"), next, math.MaxUint64, func(_ *jetstream.RawStreamMsg, e event.Event) error {
		id := fmt.Sprintf("%s#%s#%d", e.ID, heir, e.Generation)
		return reg.bus.JS.PublishWithRetry(ctx, e.Message(reg.bus.Names.ReplaySubject(heir, consumer, e.Type), id))
	})
}

// formerOwner returns the latest checkpoint that a removed owner of the consumer has left, or nil.
func (reg *Registry) formerOwner(ctx context.Context, heir, consumer string) (latest *meshtype.Checkpoint, err error) {
	list, err := reg.Subscriptions(ctx)
	for _, s := range list {
		removed := s.Durable == nil && s.Floor.RenamedTo == ""
		if !removed || s.Kind != meshtype.KindOwner || s.Name == heir || !slices.Contains(s.Consumers, consumer) {
			continue
		}
		if latest == nil || s.Floor.At.After(latest.At) {
			latest = s.Floor
		}
	}
	return latest, err
}
