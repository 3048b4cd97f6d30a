package registry

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// Destination is [Registry.Subscription] that also finds queues.
func (reg *Registry) Destination(ctx context.Context, name string) (meshtype.SubscriptionState, error) {
	if q, found, err := reg.queueNamed(ctx, name); err != nil || found {
		return queueState(name, q), err
	}
	return reg.Subscription(ctx, name)
}

func (reg *Registry) queueNamed(ctx context.Context, name string) (q meshtype.Queue, found bool, err error) {
	if strings.HasPrefix(name, hookstream.QueuePrefix) && bounds.ValidName(name, bounds.MaxConsumer) {
		_, found, err = reg.Checkpoints.Load(ctx, floors.Queue.Key(name), &q)
	}
	return q, found, err
}

var errIsQueue = errors.New("is the queue of a webhook endpoint: use `jetmesh webhooks`")

// noSubscription is the error for a name that has neither durable nor checkpoint.
func (reg *Registry) noSubscription(ctx context.Context, name string) error {
	switch _, found, err := reg.queueNamed(ctx, name); {
	case err != nil:
		return err
	case found:
		return fmt.Errorf("%w: %q %w", mesh.ErrNoSubscription, name, errIsQueue)
	}
	return fmt.Errorf("%w: %.80q", mesh.ErrNoSubscription, name)
}

// setPause sets the pause of a subscription's durable or queue.
func (reg *Registry) setPause(ctx context.Context, name string, until time.Time, by string) (meshtype.SubscriptionState, error) {
	q, isQueue, err := reg.queueNamed(ctx, name)
	if err != nil {
		return meshtype.SubscriptionState{}, err
	}
	if !isQueue {
		return reg.pauseDurable(ctx, name, until, by)
	}
	if until.IsZero() && !q.PausedUntil.After(reg.bus.Now()) {
		reg.acceptLostPause(ctx, name)
	}
	q, err = kv.Change(ctx, reg.Checkpoints.Bucket, floors.Queue.Key(name), func(q *meshtype.Queue, found bool) bool {
		q.PausedUntil = until
		return found
	})
	return queueState(name, q), err
}

func queueState(name string, q meshtype.Queue) meshtype.SubscriptionState {
	return meshtype.SubscriptionState{Name: name, Kind: meshtype.KindQueue, Consumers: q.Consumers, Queue: &q}
}
