package mesh

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/jsx/hookstream"
	"jetmesh/internal/jsx/kv"
)

// A Queue is a tap without a durable, so that there can be many thousands. Its events are copies in the stream MESH_HOOKS, on a subject of
// its own: a copy that exists is still to be delivered. Failure records and dead letters are those of any tap. Package internal/engine/hookqueue
// stores and schedules the copies.
//
// This document is stored under queue.<name> in the bucket mesh-floors.
type Queue struct {
	Consumers   []string  `json:"consumers"`
	PausedUntil time.Time `json:"pausedUntil,omitzero"`
}

// Destination is [Mesh.Subscription] that also finds queues.
func (reg *Registry) Destination(ctx context.Context, name string) (SubscriptionState, error) {
	if q, found, err := reg.queueNamed(ctx, name); err != nil || found {
		return SubscriptionState{Name: name, Kind: KindTap, Consumers: q.Consumers, Queue: &q}, err
	}
	return reg.Subscription(ctx, name)
}

func (reg *Registry) queueNamed(ctx context.Context, name string) (q Queue, found bool, err error) {
	if strings.HasPrefix(name, hookstream.QueuePrefix) && bounds.ValidName(name, bounds.MaxConsumer) {
		_, found, err = reg.Checkpoints.Load(ctx, kv.QueueKey(name), &q)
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
		return fmt.Errorf("%w: %q %w", ErrNoSubscription, name, errIsQueue)
	}
	return fmt.Errorf("%w: %.80q", ErrNoSubscription, name)
}

// Exists reports whether the server keeps events for the subscription.
func (s *SubscriptionState) Exists() bool { return s.Durable != nil || s.Queue != nil }

// DecideAt is [engine.Decide] before a replay to a destination. A queue reads the record before every delivery and needs no open decision.
func (l *Ledger) DecideAt(ctx context.Context, s *SubscriptionState, rec *Record, revision uint64) error {
	if s.Queue == nil {
		return l.Decide(ctx, rec, revision)
	}
	_, err := l.Store(ctx, rec, revision)
	return err
}

// setPause pauses a subscription of either form. While a tap moves to a queue it has both.
func (reg *Registry) setPause(ctx context.Context, name string, until time.Time) (SubscriptionState, error) {
	s, err := reg.pauseDurable(ctx, name, until)
	if !strings.HasPrefix(name, hookstream.QueuePrefix) || err != nil && !errors.Is(err, ErrNoSubscription) {
		return s, err
	}
	queue, queueErr := reg.Destination(ctx, name)
	if queueErr != nil {
		return s, queueErr
	}
	if queue.Queue == nil {
		return s, err
	}
	*queue.Queue, err = kv.Change(ctx, reg.Checkpoints.Bucket, kv.QueueKey(name), func(q *Queue, found bool) bool {
		q.PausedUntil = until
		return found
	})
	return queue, err
}
