package endpoints

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/hookqueue"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/jsx/hookstream"
	"jetmesh/mesh"
)

// Place makes the server keep an endpoint's events while no process runs it. It needs the admin role, and may be repeated.
func (r Registry) Place(ctx context.Context, e *Endpoint) error {
	m, name := r.documents.Mesh, SubscriptionOf(e.ID)
	var subs []mesh.Subscription
	for _, consumer := range e.Consumers {
		if e.Queued() {
			subs = append(subs, router(consumer, e.routedSince(), notRun))
		}
		if !e.HasDurable() {
			continue
		}
		s := mesh.OnRaw(consumer, mesh.AnyType, notRun)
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
	return hookqueue.Of(m).Place(ctx, name, e.Consumers)
}

// Queued reports whether new events reach the endpoint through a queue.
func (e *Endpoint) Queued() bool { return !e.QueuedAt.IsZero() }

// HasDurable reports whether the endpoint needs a durable of its own.
func (e *Endpoint) HasDurable() bool { return !e.Queued() || e.Draining }

// routedSince is where a router begins that is made for this endpoint: early enough for others that are made at the same time.
func (e *Endpoint) routedSince() time.Time { return e.QueuedAt.Add(-2 * moveAhead) }

const mostEndpoints, mostDurables = 20_000, 200

// admit checks the limits, and reports whether a new endpoint gets a queue. While it can have a durable, it gets a queue only once some
// process has shown that it can deliver one.
func (r Registry) admit(ctx context.Context, e *Endpoint, allow func([]*Endpoint) error) (queued bool, err error) {
	m := r.documents.Mesh
	if err := r.directory.sync(ctx); err != nil {
		return false, err
	}
	all, _ := r.directory.all()
	if err := allow(all); err != nil {
		return false, err
	}
	if len(all) >= mostEndpoints {
		return false, &mesh.FieldError{Field: "name", Reason: fmt.Sprintf("would add endpoint number %d, but the limit is %d: remove an endpoint", len(all)+1, mostEndpoints)}
	}
	full := len(slices.DeleteFunc(all, (*Endpoint).Queued)) >= mostDurables
	_, served, err := hookqueue.Of(m).Runners(ctx)
	if err == nil && !e.Owner && (served || full) {
		queued, err = hookstream.Usable(ctx, m.JetStream(), hookstream.Of(m.Names).Queues())
	}
	if err == nil && full && !queued {
		err = &mesh.FieldError{Field: "name", Reason: fmt.Sprintf("would exceed the limit of %d endpoints with a durable of their own: "+
			"remove one, or run `jetmesh topology apply --webhook-queues`, after which only owners need a durable", mostDurables)}
	}
	return queued, err
}

// moveAhead is longer than a write to the bucket may take, so every router knows of a move before it takes effect.
const moveAhead = 5 * time.Second

// Move gives an endpoint that is a tap a queue, which takes over in a few seconds. The tap goes on until [Registry.EndMove], and delivers
// the events from before. The error is [mesh.ErrConflict] if the endpoint has changed since it was read.
func (r Registry) Move(ctx context.Context, e Endpoint) error {
	if e.Owner || e.Queued() {
		return nil
	}
	if _, err := r.documents.Mesh.Events(ctx); err != nil { // sets the clock
		return err
	}
	e.QueuedAt, e.Draining = r.documents.Mesh.Now().Add(moveAhead).UTC(), true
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

func notRun(context.Context, mesh.Delivery[[]byte]) error { return nil }

// checkUnowned refuses an owner whose consumer has another one.
func (r Registry) checkUnowned(ctx context.Context, e *Endpoint) error {
	owner, err := r.documents.Mesh.Engine(sibling.Only).ClaimedBy(ctx, e.Consumers[0])
	if err != nil || owner == "" || owner == SubscriptionOf(e.ID) {
		return err
	}
	remedy := fmt.Sprintf("to receive copies, give a consumer instead of an owner; to replace the subscription, stop it and run `jetmesh subs rm %s`", owner)
	if id, ok := IDOf(owner); ok {
		remedy = fmt.Sprintf("change that endpoint with `jetmesh webhooks update %s`; if it was just removed, try again in 30 seconds", id)
	}
	return &mesh.FieldError{Field: "owner", Reason: fmt.Sprintf("%s is handled by subscription %s already: %s", e.Consumers[0], owner, remedy)}
}

// claim gives a new owner its consumer. Of two that are created at once, the loser is removed again.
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
