package endpoints

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/hookqueue"
	"jetmesh/internal/natsx/hookstream"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

// Place creates the endpoint's durable or queue, so that NATS keeps its events even while no process runs it. It is
// idempotent, and needs the admin role.
func (r Registry) Place(ctx context.Context, e *Endpoint) error {
	m, name := r.documents.Mesh, SubscriptionOf(e.ID)
	var subs []mesh.Subscription
	for _, consumer := range e.Consumers {
		if e.Queued() {
			subs = append(subs, router(consumer, e.routerStart(), noopHandler))
		}
		if !e.HasDurable() {
			continue
		}
		s := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), noopHandler)
		s.Name, s.Ordered = name, e.Ordered
		if !e.Owner {
			s.Start.Since = e.CreatedAt
			s = mesh.Tap(name, s)
		}
		subs = append(subs, s)
	}
	if err := m.Place(ctx, subs...); err != nil || !e.Queued() {
		return err
	}
	return hookqueue.Of(m).Register(ctx, name, e.Consumers)
}

// Queued reports whether new events reach the endpoint through a queue.
func (e *Endpoint) Queued() bool { return !e.QueuedAt.IsZero() }

// HasDurable reports whether the endpoint needs a durable of its own.
func (e *Endpoint) HasDurable() bool { return !e.Queued() || e.Draining }

// routerStart returns the start time of a router that is created for this endpoint. It is early enough to cover other
// endpoints that are created concurrently.
func (e *Endpoint) routerStart() time.Time { return e.QueuedAt.Add(-2 * moveDelay) }

const maxEndpoints, maxDurables = 20_000, 200

// admit checks the limits on endpoints, and reports whether a new endpoint gets a queue rather than a durable. Below
// maxDurables, it gets a queue only if some process has announced that it delivers queues.
func (r Registry) admit(ctx context.Context, e *Endpoint, allow func([]*Endpoint) error) (queued bool, err error) {
	m := r.documents.Mesh
	if err := r.directory.sync(ctx); err != nil {
		return false, err
	}
	all, _ := r.directory.all()
	if err := allow(all); err != nil {
		return false, err
	}
	if len(all) >= maxEndpoints {
		return false, &mesh.FieldError{Field: "name", Reason: fmt.Sprintf("would add endpoint number %d, but the limit is %d: remove an endpoint", len(all)+1, maxEndpoints)}
	}
	full := len(slices.DeleteFunc(all, (*Endpoint).Queued)) >= maxDurables
	_, served, err := hookqueue.Of(m).Runners(ctx)
	if err == nil && !e.Owner && (served || full) {
		queued, err = hookstream.Usable(ctx, m.JetStream(), hookstream.Of(m.Names).Queues())
	}
	if err == nil && full && !queued {
		err = &mesh.FieldError{Field: "name", Reason: fmt.Sprintf("would exceed the limit of %d endpoints with a durable of their own: "+
			"remove one, or run `jetmesh topology apply --webhook-queues`, after which only owners need a durable", maxDurables)}
	}
	return queued, err
}

// moveDelay is how long after Move the queue takes over. It exceeds the timeout of a bucket write, so that every router
// learns of the move before it takes effect.
const moveDelay = 5 * time.Second

// Move switches an endpoint from a tap to a queue, which takes over after a few seconds. The tap keeps delivering the
// earlier events until [Registry.EndMove]. The error is [mesh.ErrConflict] if the endpoint has changed since it was
// read.
func (r Registry) Move(ctx context.Context, e Endpoint) error {
	if e.Owner || e.Queued() {
		return nil
	}
	if _, err := r.documents.Mesh.Events(ctx); err != nil { // synchronises Mesh.Now with the server
		return err
	}
	e.QueuedAt = r.documents.Mesh.Now().Add(moveDelay).UTC()
	e.Draining = true
	if _, err := r.store(ctx, e, e.Revision); err != nil {
		return err
	}
	return r.Place(ctx, &e)
}

// EndMove stops the tap of an endpoint that was moved, once it has nothing left to deliver.
func (r Registry) EndMove(ctx context.Context, e Endpoint, tap *mesh.Durable) error {
	drained, err := hookqueue.Of(r.documents.Mesh).Drained(ctx, tap, e.QueuedAt)
	if drained {
		e.Draining = false
		_, err = r.store(ctx, e, e.Revision)
	}
	return err
}

func noopHandler(context.Context, mesh.Delivery[[]byte]) error { return nil }

// checkUnowned returns an error if another subscription already owns the endpoint's consumer.
func (r Registry) checkUnowned(ctx context.Context, e *Endpoint) error {
	owner, err := meshaccess.Engine(r.documents.Mesh).Registry.ClaimedBy(ctx, e.Consumers[0])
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
	return meshaccess.Engine(r.documents.Mesh).Registry.Inherit(ctx, SubscriptionOf(e.ID), e.Consumers[0], e.Ordered)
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
