package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/jsx/kv"
	"jetmesh/mesh/meshtype"
)

// PauseSubscription stops a subscription's deliveries until a future time. See mesh.Mesh.PauseSubscription.
func (reg *Registry) PauseSubscription(ctx context.Context, name string, until time.Time) (meshtype.SubscriptionState, error) {
	switch left := until.Sub(reg.bus.Now()); {
	case left <= 0:
		return meshtype.SubscriptionState{}, check.Errorf("until", "must be in the future, not %s", until.UTC().Format(time.RFC3339))
	case left > meshtype.MaxPause:
		return meshtype.SubscriptionState{}, check.Errorf("until", "must be at most %d days away", meshtype.MaxPause/(24*time.Hour))
	}
	if err := reg.refuseChanging(ctx, name); err != nil {
		return meshtype.SubscriptionState{}, err
	}
	return reg.setPause(ctx, name, until.UTC())
}

// ResumeSubscription ends a pause. It does nothing if the subscription is not paused.
func (reg *Registry) ResumeSubscription(ctx context.Context, name string) (meshtype.SubscriptionState, error) {
	if err := reg.refuseChanging(ctx, name); err != nil {
		return meshtype.SubscriptionState{}, err
	}
	return reg.setPause(ctx, name, time.Time{})
}

func (reg *Registry) pauseDurable(ctx context.Context, name string, until time.Time) (meshtype.SubscriptionState, error) {
	s, err := reg.Subscription(ctx, name)
	if err != nil {
		return s, err
	}
	if s.Durable == nil {
		return s, fmt.Errorf("%w with a durable: %.80q", meshtype.ErrNoSubscription, name)
	}
	durable := s.Durable.Name
	if _, err := reg.checkpointNow(ctx, durable); err != nil {
		return s, err
	}
	// Write the checkpoint first, so that a durable recreated between the two steps starts paused.
	_, err = kv.Change(ctx, reg.Checkpoints.Bucket, durable, func(f *meshtype.Checkpoint, found bool) bool {
		changed := found && !f.PausedUntil.Equal(until)
		f.PausedUntil = until
		return changed
	})
	if err != nil {
		return s, err
	}
	if err := reg.applyPause(ctx, durable); err != nil {
		return s, err
	}
	return reg.Subscription(ctx, name)
}

// applyPause pauses or resumes a durable to match its checkpoint, and repeats if the checkpoint changes meanwhile.
func (reg *Registry) applyPause(ctx context.Context, durable string) error {
	for range 10 {
		var f, now meshtype.Checkpoint
		if _, found, err := reg.Checkpoints.Load(ctx, durable, &f); err != nil || !found {
			return err
		}
		var err error
		if f.PausedUntil.After(reg.bus.Now()) {
			_, err = reg.bus.JS.PauseConsumer(ctx, reg.bus.Names.EventsStream(), durable, f.PausedUntil)
		} else {
			_, err = reg.bus.JS.ResumeConsumer(ctx, reg.bus.Names.EventsStream(), durable)
		}
		if errors.Is(err, jetstream.ErrConsumerNotFound) {
			return fmt.Errorf("%w with a durable: %.80q", meshtype.ErrNoSubscription, durable)
		}
		if err != nil {
			return fmt.Errorf("mesh: pause or resume durable %s: %w", durable, err)
		}
		if _, _, err := reg.Checkpoints.Load(ctx, durable, &now); err != nil || now.PausedUntil.Equal(f.PausedUntil) {
			return err
		}
	}
	return fmt.Errorf("mesh: pause or resume durable %s: %w", durable, meshtype.ErrConflict)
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
		if err := reg.applyPause(ctx, s.Durable.Name); err != nil && !errors.Is(err, meshtype.ErrNoSubscription) {
			return err
		}
	}
	return nil
}

// CopyPause copies the checkpoint's pause, unless it has expired, to a new durable's configuration.
func CopyPause(f *meshtype.Checkpoint, cfg *jetstream.ConsumerConfig, now time.Time) {
	if f != nil && f.PausedUntil.After(now) {
		until := f.PausedUntil.UTC()
		cfg.PauseUntil = &until
	}
}
