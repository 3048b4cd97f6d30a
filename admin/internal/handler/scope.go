package handler

import (
	"context"
	"errors"
	"slices"

	"jetmesh/admin/internal/access"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/view"
	"jetmesh/mesh"
)

// OwnsFailure reports whether a failure record or dead letter is in a scope. Those of webhook endpoints never are,
// because an endpoint may be another team's.
func (s *Deps) OwnsFailure(scope access.Scope, subscription, consumer string) bool {
	letter := meshtype.DeadLetter{Subscription: subscription, Event: mesh.Event{Consumer: consumer}}
	return s.Failures.Matches(&letter, view.ErrorFilter{OwnersOf: scope})
}

// CheckFailure returns an error unless the current operation may reach a failure record or dead letter.
func (s *Deps) CheckFailure(ctx context.Context, subscription, consumer string) error {
	if err := access.CheckScope(ctx, consumer); err != nil {
		return err
	}
	if !s.OwnsFailure(access.ScopeOf(ctx), subscription, consumer) {
		return access.OutOfScope(ctx)
	}
	return nil
}

// CheckSubscription returns an error unless the current operation may reach a subscription with all its consumers.
func (s *Deps) CheckSubscription(ctx context.Context, name string) error {
	if access.ScopeOf(ctx) == nil {
		return nil
	}
	state, err := engine.Of(s.Mesh).Registry.Destination(ctx, name)
	switch {
	case err != nil:
		return err
	case state.Kind != meshtype.KindOwner:
		return access.OutOfScope(ctx)
	}
	return access.CheckScope(ctx, state.Consumers...)
}

// CheckDeadFilter refuses a filter that names only what is outside the scope; see [access.Narrow].
func (s *Deps) CheckDeadFilter(ctx context.Context, subscription, consumer string) error {
	scope, err := access.Among(ctx, consumer)
	if err != nil || scope == nil || subscription == "" {
		return err
	}
	state, err := engine.Of(s.Mesh).Registry.Destination(ctx, subscription)
	switch {
	case errors.Is(err, mesh.ErrNoSubscription):
		return nil
	case err != nil:
		return err
	case state.Kind != meshtype.KindOwner:
		return access.OutOfScope(ctx)
	case consumer != "", slices.ContainsFunc(state.Consumers, func(name string) bool { return slices.Contains(*scope, name) }):
		return nil
	}
	return access.CheckScope(ctx, state.Consumers...)
}
