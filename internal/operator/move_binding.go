package operator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/binding"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
)

func (s *moveStore) bucket() *kv.Bucket {
	return engine.Of(s.op.Mesh).Registry.Checkpoints.Bucket
}

func (s *moveStore) identify(ctx context.Context, d Database, subscription string) (*binding.Database, error) {
	found, err := binding.Identify(ctx, markedDatabase(d), subscription)
	if err != nil {
		return nil, fmt.Errorf("outbox: %s: %w", d.name(), store.Schema(d.Schema).ExplainMissing(err))
	}
	return found, nil
}

// bindNewOwner binds a subscription that the move creates to the database that gets the notes.
func (s *moveStore) bindNewOwner(ctx context.Context) error {
	to, err := engine.Of(s.op.Mesh).Registry.Subscription(ctx, s.move.To)
	switch {
	case err != nil && !errors.Is(err, mesh.ErrNoSubscription):
		return err
	case to.Durable != nil:
		return nil
	case s.target != nil:
		return binding.Choose(ctx, s.bucket(), s.target, s.op.Mesh.Now())
	}
	return binding.Inherit(ctx, s.bucket(), s.move.From, s.move.To, s.op.Mesh.Now())
}

// prepareChoice is [moveStore.Prepare] for a subscription that keeps its name. It sets NoInbox if there is nothing to copy.
func (s *moveStore) prepareChoice(ctx context.Context, consumers []string) (err error) {
	name := s.move.From
	if err := s.ToInbox.require(ctx, "inbox", "insert"); err != nil {
		return err
	}
	if err := s.RefuseReplaced(ctx, s.ToInbox); err != nil {
		return err
	}
	if s.target, err = s.identify(ctx, s.ToInbox, name); err != nil || s.NoInbox {
		return err
	}
	if err := s.Inbox.require(ctx, "inbox", "select"); err != nil {
		return err
	}
	former, err := s.identify(ctx, s.Inbox, name)
	if err != nil {
		return err
	}
	bound, err := binding.Read(ctx, s.bucket(), name, former, s.target)
	if err != nil {
		return err
	}
	if len(bound.Databases) > 0 && !bound.Lists(former) && !bound.Lists(s.target) {
		return refuseMove("%s is bound to %s, not to %s: nothing was changed; name its database by %s if that is gone for good",
			name, strings.Join(bound.Names(), " and "), s.Inbox.name(), setting.Name("MoveOptions.Inbox, or set NoInbox", "--inbox-url, or give --no-inbox"))
	}
	s.NoInbox = former.Equals(s.target) || len(bound.Databases) > 0 && !bound.Lists(former)
	if s.NoInbox {
		return nil
	}
	if err := s.refuseLeavingFlows(ctx, consumers); err != nil {
		return err
	}
	if _, err := s.beginCopy(ctx); err != nil {
		return err
	}
	return s.copyNotes(ctx, consumers, time.Time{})
}

// choose is [moveStore.Stopped] for a subscription that keeps its name.
func (s *moveStore) choose(ctx context.Context, consumers []string) error {
	if !s.NoInbox {
		if err := s.copyNotes(ctx, consumers, s.since); err != nil {
			return err
		}
	}
	return binding.Choose(ctx, s.bucket(), s.target, s.op.Mesh.Now())
}
