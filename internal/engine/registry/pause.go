package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
)

// PauseSubscription stops a subscription's deliveries until a future time. See outbox.Operator.PauseSubscription. by names the
// operator, and may be empty.
func (reg *Registry) PauseSubscription(ctx context.Context, name string, until time.Time, by string) (meshtype.SubscriptionState, error) {
	switch left := until.Sub(reg.bus.Now()); {
	case left <= 0:
		return meshtype.SubscriptionState{}, check.Errorf("until", "must be in the future, not %s", until.UTC().Format(time.RFC3339))
	case left > meshtype.MaxPause:
		return meshtype.SubscriptionState{}, check.Errorf("until", "must be at most %d days away", meshtype.MaxPause/(24*time.Hour))
	}
	if err := reg.refuseChanging(ctx, name); err != nil {
		return meshtype.SubscriptionState{}, err
	}
	return reg.setPause(ctx, name, until.UTC(), by)
}

// ResumeSubscription ends a pause, and lets the rebuilds of the subscription's consumers go on.
func (reg *Registry) ResumeSubscription(ctx context.Context, name string) (meshtype.SubscriptionState, error) {
	s, err := reg.endPause(ctx, name)
	if err != nil {
		return s, err
	}
	waiting, err := reg.WaitingRebuilds(ctx, &s)
	return s, errors.Join(err, reg.markResumed(ctx, waiting))
}

// ResumeEmptied ends a pause, and lets only the given rebuilds go on. One that has begun since they were read gets no
// events.
func (reg *Registry) ResumeEmptied(ctx context.Context, name string, emptied []subscribers.Subscriber) (meshtype.SubscriptionState, error) {
	s, err := reg.endPause(ctx, name)
	if err != nil {
		return s, err
	}
	return s, reg.markResumed(ctx, emptied)
}

// WaitingRebuilds returns a subscription's subscribers that wait for an operator to empty their read models.
func (reg *Registry) WaitingRebuilds(ctx context.Context, s *meshtype.SubscriptionState) ([]subscribers.Subscriber, error) {
	if s.Kind != meshtype.KindOwner {
		return nil, nil
	}
	return subscribers.In(reg.Checkpoints.Bucket, reg.bus.JS, reg.bus.Names).AwaitingEmptying(ctx, s.Consumers...)
}

func (reg *Registry) endPause(ctx context.Context, name string) (meshtype.SubscriptionState, error) {
	if err := reg.refuseChanging(ctx, name); err != nil {
		return meshtype.SubscriptionState{}, err
	}
	return reg.setPause(ctx, name, time.Time{}, "")
}

func (reg *Registry) markResumed(ctx context.Context, rebuilt []subscribers.Subscriber) (err error) {
	store := subscribers.In(reg.Checkpoints.Bucket, reg.bus.JS, reg.bus.Names)
	for _, sub := range rebuilt {
		err = errors.Join(err, store.Mark(ctx, sub.Consumer, subscribers.Marks{Resumed: sub.Run}))
	}
	return err
}

func (reg *Registry) pauseDurable(ctx context.Context, name string, until time.Time, by string) (meshtype.SubscriptionState, error) {
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return meshtype.SubscriptionState{}, err
	}
	s, err := reg.Subscription(ctx, name)
	if err != nil {
		return s, err
	}
	if s.Durable == nil {
		return s, fmt.Errorf("%w with a durable: %.80q", mesh.ErrNoSubscription, name)
	}
	if until.IsZero() && !s.Durable.Paused {
		reg.acceptLostPause(ctx, name)
	}
	durable := s.Durable.Name
	// Write the checkpoint first, so that a durable recreated between the two steps starts paused.
	f, err := kv.Change(ctx, reg.Checkpoints.Bucket, durable, func(f *meshtype.Checkpoint, found bool) bool {
		if !found && s.Floor != nil { // the subscription was removed meanwhile
			return false
		}
		advance(f, *s.Durable, stream.CachedInfo())
		f.PausedUntil = until
		f.PausedBy = by
		return true
	})
	if err != nil {
		return s, err
	}
	return reg.applyPause(ctx, durable, f.PausedUntil)
}

// applyPause gives a durable the pause that its checkpoint had, and repeats if the checkpoint changes meanwhile. It
// returns the subscription's new state.
func (reg *Registry) applyPause(ctx context.Context, durable string, until time.Time) (s meshtype.SubscriptionState, err error) {
	for range 10 {
		var accepted *jetstream.ConsumerPauseResponse
		if until.After(reg.bus.Now()) {
			accepted, err = reg.bus.JS.PauseConsumer(ctx, reg.bus.Names.EventsStream(), durable, until)
		} else {
			accepted, err = reg.bus.JS.ResumeConsumer(ctx, reg.bus.Names.EventsStream(), durable)
		}
		if err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
			return s, fmt.Errorf("mesh: pause or resume durable %s: %w", durable, err)
		}
		gone := err != nil
		switch s, err = reg.stateOf(ctx, durable); {
		case err != nil:
			return s, err
		case gone || s.Durable == nil:
			return s, fmt.Errorf("%w with a durable: %.80q", mesh.ErrNoSubscription, durable)
		case s.Floor == nil || s.Floor.PausedUntil.Equal(until):
			// A cluster answers before the durable's leader has applied the change, so its info may be a moment behind.
			s.Durable.Paused = accepted.Paused
			s.Durable.PausedUntil = time.Time{}
			if accepted.Paused {
				s.Durable.PausedUntil = accepted.PauseUntil
			}
			return s, nil
		}
		until = s.Floor.PausedUntil
	}
	return s, fmt.Errorf("mesh: pause or resume durable %s: %w", durable, mesh.ErrConflict)
}

// ReconcilePauses pauses or resumes each durable to match its checkpoint. They can differ after a crash between the two
// writes, or after concurrent changes.
func (reg *Registry) ReconcilePauses(ctx context.Context) error {
	list, err := reg.Subscriptions(ctx)
	if err != nil {
		return err
	}
	for _, s := range list {
		if s.Durable == nil || s.Floor == nil {
			continue
		}
		var wanted time.Time
		if s.Floor.PausedUntil.After(reg.bus.Now()) {
			wanted = s.Floor.PausedUntil
		}
		if wanted.Equal(s.Durable.PausedUntil) {
			continue
		}
		reg.bus.Log.Info().Str("subscription", s.Name).Time("until", wanted).Msg("applying the pause state from the subscription's checkpoint")
		if err := reg.reconcilePause(ctx, s.Durable.Name); err != nil && !errors.Is(err, mesh.ErrNoSubscription) {
			return err
		}
	}
	return nil
}

// reconcilePause gives a durable the pause that its checkpoint has now.
func (reg *Registry) reconcilePause(ctx context.Context, durable string) error {
	var f meshtype.Checkpoint
	_, found, err := reg.Checkpoints.Load(ctx, durable, &f)
	if found {
		_, err = reg.applyPause(ctx, durable, f.PausedUntil)
	}
	return err
}

// CopyPause copies the checkpoint's pause, unless it has expired, to a new durable's configuration.
func CopyPause(f *meshtype.Checkpoint, cfg *jetstream.ConsumerConfig, now time.Time) {
	if f != nil && f.PausedUntil.After(now) {
		until := f.PausedUntil.UTC()
		cfg.PauseUntil = &until
	}
}
