package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/binding"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
)

// Subscriptions lists the subscriptions that have a durable or a checkpoint, by name.
func (reg *Registry) Subscriptions(ctx context.Context) ([]meshtype.SubscriptionState, error) {
	byDurable := map[string]*meshtype.SubscriptionState{}
	var broken error
	err := reg.Checkpoints.All(ctx, "*", func(key string, data []byte, _ uint64) {
		if strings.HasPrefix(key, string(floors.Topics)) { // not decoded, so that a corrupt one fails no listing
			return
		}
		var f meshtype.Checkpoint
		if err := json.Unmarshal(data, &f); err != nil {
			broken = reg.Checkpoints.Explain("decode", key, err)
		}
		byDurable[key] = &meshtype.SubscriptionState{Name: f.Subscription, Kind: f.Kind, Consumers: f.Consumers, Floor: &f}
	})
	if err = cmp.Or(err, broken); err != nil {
		return nil, err
	}
	durables, err := reg.Durables(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range durables {
		s := byDurable[d.Name]
		if s == nil {
			s = new(meshtype.SubscriptionState)
			byDurable[d.Name] = s
		}
		s.Name = d.Subscription
		s.Kind = d.Kind
		s.Consumers = d.Consumers
		s.Durable = &d
	}
	list := make([]meshtype.SubscriptionState, 0, len(byDurable))
	for _, key := range slices.Sorted(maps.Keys(byDurable)) {
		list = append(list, *byDurable[key])
	}
	slices.SortStableFunc(list, func(a, b meshtype.SubscriptionState) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}

// Subscription reads one subscription, or [mesh.ErrNoSubscription]. It asks about no other subscription.
func (reg *Registry) Subscription(ctx context.Context, name string) (meshtype.SubscriptionState, error) {
	if !bounds.ValidName(name, bounds.MaxConsumer) {
		return meshtype.SubscriptionState{}, reg.noSubscription(ctx, name)
	}
	s, err := reg.stateOf(ctx, reg.bus.Names.OwnerDurable(name))
	if err == nil && s.Name != name {
		return meshtype.SubscriptionState{}, reg.noSubscription(ctx, name)
	}
	return s, err
}

// stateOf reads a durable's checkpoint, and then the durable. If neither exists, the state is zero.
func (reg *Registry) stateOf(ctx context.Context, durable string) (s meshtype.SubscriptionState, err error) {
	var f meshtype.Checkpoint
	_, found, err := reg.Checkpoints.Load(ctx, durable, &f)
	if err != nil {
		return s, err
	}
	if found {
		s = meshtype.SubscriptionState{Name: f.Subscription, Kind: f.Kind, Consumers: f.Consumers, Floor: &f}
	}
	d, found, err := reg.Durable(ctx, durable)
	if found {
		s.Name = d.Subscription
		s.Kind = d.Kind
		s.Consumers = d.Consumers
		one := []meshtype.Durable{d}
		reg.addFairQueues(ctx, one)
		s.Durable = &one[0]
	}
	return s, err
}

// checkIdle returns an error if a process is pulling from the subscription's durable. It misses a process whose
// handlers are all busy, since that process does not pull.
func (reg *Registry) checkIdle(ctx context.Context, s meshtype.SubscriptionState, force bool) error {
	if err := reg.refuseChanging(ctx, s.Name); err != nil {
		return err
	}
	if s.Durable == nil || force {
		return nil
	}
	seen, err := reg.bus.JS.ObserveDurable(ctx, reg.bus.Names.EventsStream(), s.Durable.Name)
	if seen.Pulled {
		return fmt.Errorf("%w (%s)", meshtype.ErrInUse, s.Name)
	}
	return err
}

// RemoveSubscription is [Registry.EndSubscription] without the report of deleted data.
func (reg *Registry) RemoveSubscription(ctx context.Context, name string, o meshtype.RemoveOptions) error {
	_, err := reg.EndSubscription(ctx, name, o)
	return err
}

// EndSubscription deletes a subscription's durable and releases its name and consumers. Unless o.Forget is set, its
// checkpoint, failure records and dead letters remain, and a later subscription of the same name resumes at the
// checkpoint. An earlier owner of its consumers that returns resumes there too.
//
// New events for an owner's consumers wait in the outbox until they have an owner again, and their failures remain in
// the outbox rows. A tap gets no further copies, and the relays skip those that it has not handled.
//
// After a failure, call it again to resume.
func (reg *Registry) EndSubscription(ctx context.Context, name string, o meshtype.RemoveOptions) (done meshtype.Ended, err error) {
	s, err := reg.Subscription(ctx, name)
	if errors.Is(err, mesh.ErrNoSubscription) {
		var c claim // a subscription may have a claim but no durable yet
		_, claimed, getErr := reg.Checkpoints.Load(ctx, floors.Name.Key(name), &c)
		if getErr != nil {
			return done, errors.Join(err, getErr)
		}
		if removed, tapErr := reg.removeLostTap(ctx, name); removed || tapErr != nil {
			return done, tapErr
		}
		// The subscription may have ended earlier and left failure records.
		if !claimed && o.Forget && !errors.Is(err, errIsQueue) && bounds.ValidName(name, bounds.MaxConsumer) {
			if left, forgetErr := reg.forgetFailures(ctx, name); forgetErr != nil || left != (meshtype.Ended{}) {
				return left, forgetErr
			}
		}
		if !claimed {
			return done, err
		}
	} else if err != nil {
		return done, err
	}
	if err := reg.checkIdle(ctx, s, o.Force); err != nil {
		return done, err
	}
	if s.Floor == nil || s.Floor.RenamedTo == "" {
		if err := reg.removeTaps(ctx, s.Consumers); err != nil {
			return done, err
		}
	}
	if s.Durable != nil {
		if _, err := reg.checkpointNow(ctx, s.Durable.Name); err != nil {
			return done, err
		}
		if err := reg.DeleteDurable(ctx, s.Durable.Name); err != nil {
			return done, err
		}
	}
	if s.Name != "" && !o.Forget {
		if err := reg.handBack(ctx, name); err != nil {
			return done, err
		}
	}
	// After a rename, dead letters under this name belong to the new name.
	renamed := s.Floor != nil && s.Floor.RenamedTo != ""
	if o.Forget && !renamed {
		if done, err = reg.forgetFailures(ctx, name); err != nil {
			return done, err
		}
	}
	if renamed || (s.Floor != nil || s.Durable != nil) && o.Forget {
		if err := reg.Checkpoints.Delete(ctx, reg.bus.Names.OwnerDurable(name), floors.Limit.Key(name), floors.Retries.Key(name), floors.Recall.Key(name), floors.Assignment.Key(name)); err != nil {
			return done, err
		}
	}
	if err := reg.Checkpoints.Delete(ctx, floors.Readers.Key(name)); err != nil {
		return done, err
	}
	if err := binding.Release(ctx, reg.Checkpoints.Bucket, name, reg.bus.Now()); err != nil {
		return done, err
	}
	if err := reg.unassign(ctx, name); err != nil {
		return done, err
	}
	return done, reg.releaseClaims(ctx, name, nil)
}

// releaseClaims releases a subscription's claims on consumers that are not in keep. If keep is nil, it also releases
// the name.
func (reg *Registry) releaseClaims(ctx context.Context, name string, keep []string) error {
	var keys []string
	err := reg.Checkpoints.All(ctx, floors.Owner.Key("*"), func(key string, _ []byte, _ uint64) {
		if consumer := strings.TrimPrefix(key, floors.Owner.Key("")); !slices.Contains(keep, consumer) {
			keys = append(keys, key)
		}
	})
	if err != nil {
		return err
	}
	if keep == nil {
		keys = append(keys, floors.Name.Key(name))
	}
	for _, key := range keys {
		if err := reg.Checkpoints.release(ctx, key, name); err != nil {
			return err
		}
	}
	return nil
}

// checkpointNow stores a durable's position and returns it. Without the durable, it returns the stored checkpoint.
func (reg *Registry) checkpointNow(ctx context.Context, durable string) (meshtype.Checkpoint, error) {
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return meshtype.Checkpoint{}, err
	}
	d, found, err := reg.Durable(ctx, durable)
	if err != nil {
		return meshtype.Checkpoint{}, err
	}
	return kv.Change(ctx, reg.Checkpoints.Bucket, durable, func(f *meshtype.Checkpoint, _ bool) bool {
		if found {
			advance(f, d, stream.CachedInfo())
		}
		return found
	})
}

// advance moves a checkpoint to the durable's position, unless it is there or beyond. The stream's state must have been
// read before the durable's.
func advance(f *meshtype.Checkpoint, d meshtype.Durable, stream *jetstream.StreamInfo) {
	if !sameStream(f, stream) || !Covers(f, d.Consumers) || d.AckFloor > f.Seq {
		SetPosition(f, d, stream)
	}
}
