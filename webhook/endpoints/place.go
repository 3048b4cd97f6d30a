package endpoints

import (
	"cmp"
	"context"
	"fmt"

	"jetmesh/mesh"
)

// Place makes the server keep an endpoint's events while no process runs it. It needs the admin role, and may be repeated.
func (r Registry) Place(ctx context.Context, e *Endpoint) error {
	var subs []mesh.Subscription
	for _, consumer := range e.Consumers {
		s := mesh.OnRaw(consumer, mesh.AnyType, notRun)
		s.Name = SubscriptionOf(e.ID)
		if !e.Owner {
			s.Start.Since = e.CreatedAt
			s = mesh.Tap(s.Name, s)
		}
		subs = append(subs, s)
	}
	return r.documents.Mesh.Place(ctx, subs...)
}

func notRun(context.Context, mesh.Delivery[[]byte]) error { return nil }

// checkUnowned refuses an owner whose consumer has another one.
func (r Registry) checkUnowned(ctx context.Context, e *Endpoint) error {
	owner, err := r.documents.Mesh.ClaimedBy(ctx, e.Consumers[0])
	if err != nil || owner == "" || owner == SubscriptionOf(e.ID) {
		return err
	}
	remedy := fmt.Sprintf("to listen beside it, give a consumer instead of an owner; to replace it, stop it and run `jetmesh subs rm %s`", owner)
	if id, ok := IDOf(owner); ok {
		remedy = fmt.Sprintf("change that endpoint with `jetmesh webhooks update %s`; if it was just removed, try again in 30 seconds", id)
	}
	return &mesh.FieldError{Field: "owner", Reason: fmt.Sprintf("%s is handled by subscription %s already: %s", e.Consumers[0], owner, remedy)}
}

// createOwner stores an owner and claims its consumer. Of two that are created at once, the loser is removed again.
func (r Registry) createOwner(ctx context.Context, e Endpoint, by string) (Endpoint, error) {
	if err := r.checkUnowned(ctx, &e); err != nil {
		return Endpoint{}, err
	}
	e, err := r.put(ctx, e, 0, by)
	if err != nil {
		return Endpoint{}, err
	}
	if err := r.Place(ctx, &e); err != nil {
		if _, err := r.Remove(context.WithoutCancel(ctx), e.ID, 0); err != nil {
			return Endpoint{}, fmt.Errorf("webhook: endpoint %s is stored but could not claim its consumer, remove it: %w", e.ID, err)
		}
		return Endpoint{}, cmp.Or(r.checkUnowned(ctx, &e), err)
	}
	return e, nil
}
