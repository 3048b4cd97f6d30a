package endpoints

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

// Place creates the endpoint's durable or queue, so that NATS keeps its events even while no process runs it. It is
// idempotent, and needs the admin role.
func (r Registry) Place(ctx context.Context, e *Endpoint) error {
	m, name := r.documents.Mesh, SubscriptionOf(e.ID)
	if e.Owner {
		s := mesh.Handle(mesh.RawRoute(e.Consumers[0], mesh.AnyType), noopHandler)
		s.Name = name
		s.Unordered = e.Unordered
		return engine.Of(m).Place(ctx, s)
	}
	if err := r.directory.sync(ctx); err != nil {
		return err
	}
	all, _ := r.directory.all() // an endpoint that cannot be read gets no events
	starts := routerStarts(append(all, e))
	var routers []mesh.Subscription
	for _, consumer := range e.Consumers {
		routers = append(routers, router(consumer, starts[consumer], noopHandler))
	}
	if err := engine.Of(m).Place(ctx, routers...); err != nil {
		return err
	}
	return hookqueue.Of(m).Register(ctx, name, e.Consumers)
}

// Queued reports whether events reach the endpoint through a queue. An owner has a durable instead.
func (e *Endpoint) Queued() bool { return !e.Owner }

// QueuedSince returns the time from which the router copies events to the endpoint's queue. That is its creation, or the
// upgrade that gave it a queue.
func (e *Endpoint) QueuedSince() time.Time { return cmp.Or(e.QueuedAt, e.CreatedAt) }

// Each owner runs on a mesh of its own, which costs far more than a queue.
const maxEndpoints, maxOwners = 20_000, 200

// admit checks the limits on endpoints.
func (r Registry) admit(ctx context.Context, e *Endpoint, allow func([]*Endpoint) error) error {
	if err := r.directory.sync(ctx); err != nil {
		return err
	}
	all, _ := r.directory.all()
	if err := allow(all); err != nil {
		return err
	}
	if len(all) >= maxEndpoints {
		return &mesh.FieldError{Field: "name", Reason: fmt.Sprintf("would add endpoint number %d, but the limit is %d: remove an endpoint", len(all)+1, maxEndpoints)}
	}
	if e.Owner && len(slices.DeleteFunc(all, (*Endpoint).Queued)) >= maxOwners {
		return &mesh.FieldError{Field: "owner", Reason: fmt.Sprintf("would exceed the limit of %d owners: remove one", maxOwners)}
	}
	return nil
}

func noopHandler(context.Context, mesh.Delivery[[]byte]) error { return nil }

// checkUnowned returns an error if another subscription already owns the endpoint's consumer.
func (r Registry) checkUnowned(ctx context.Context, e *Endpoint) error {
	owner, err := engine.Of(r.documents.Mesh).Registry.ClaimedBy(ctx, e.Consumers[0])
	if err != nil || owner == "" || owner == SubscriptionOf(e.ID) {
		return err
	}
	remedy := fmt.Sprintf("to receive copies, give a consumer instead of an owner; to replace the subscription, stop it and run `jetmesh subs rm %s`", owner)
	if id, ok := IDOf(owner); ok {
		remedy = fmt.Sprintf("change that endpoint with `jetmesh webhooks update %s`; if it was just removed, try again in 30 seconds", id)
	}
	return &mesh.FieldError{Field: "owner", Reason: fmt.Sprintf("%s is handled by subscription %s already: %s", e.Consumers[0], owner, remedy)}
}

// succeedOwner gives a new owner endpoint the position, hold and failure records of its consumer's removed owner. It
// precedes the storing of the endpoint, after which any runner may create the durable.
func (r Registry) succeedOwner(ctx context.Context, e *Endpoint) error {
	if err := r.checkUnowned(ctx, e); err != nil {
		return err
	}
	return engine.Of(r.documents.Mesh).Registry.Inherit(ctx, SubscriptionOf(e.ID), e.Consumers[0], e.Ordered)
}

// claim makes a new owner endpoint the owner of its consumer. If that fails, for example because a concurrent Create
// won, it removes the endpoint again.
func (r Registry) claim(ctx context.Context, e *Endpoint) error {
	err := r.Place(ctx, e)
	if err == nil {
		return nil
	}
	if _, err := r.Remove(context.WithoutCancel(ctx), e.ID, 0); err != nil {
		return fmt.Errorf("webhook: endpoint %s is stored but could not claim its consumer, remove it: %w", e.ID, err)
	}
	return cmp.Or(r.checkUnowned(ctx, e), err)
}
