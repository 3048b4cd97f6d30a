package endpoints

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/tenant"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// admit decides whether an event is sent to an endpoint. Every event passes here just before its request, also a
// resent, replayed or refilled one.
func (r *Runner) admit(ctx context.Context, e *Endpoint, d mesh.Delivery[[]byte]) (bool, error) {
	if e.Wants(&d.Event) {
		return true, nil
	}
	passes := e.Passes(&d.Event)
	// The router or an operator may know of a newer filter, choice or catalog than this process.
	if err := r.registry.directory.sync(ctx); err != nil {
		return false, mesh.Postpone(time.Second, invoke.Fault{Err: err})
	}
	switch current := r.registry.directory.get(e.ID); {
	case current == nil || current.Revision != e.Revision:
		return false, mesh.Postpone(0, invoke.Fault{Err: mesh.ErrConflict})
	case e.Wants(&d.Event):
		return true, nil
	case !passes:
		d.Note("not sent: the endpoint's filters do not match")
		return false, nil
	}
	if err := r.noteUnsent(ctx, e, d); err != nil {
		return false, mesh.Postpone(time.Second, invoke.Fault{Err: err})
	}
	d.Note("not sent: " + e.WhyNot(&d.Event))
	return false, nil
}

// WhyNot says why the endpoint does not get an event, and what would change that.
func (e *Endpoint) WhyNot(event *mesh.Event) string {
	switch {
	case !e.Passes(event):
		return "the endpoint's filters exclude it: widen them with `jetmesh webhooks update`"
	case e.Undecided():
		return "it has a tenant: give the endpoint --tenant or --all-tenants with `jetmesh webhooks update`"
	}
	types := e.Types // the flag replaces the filter
	if len(types) == 0 {
		types = []string{"*"}
	}
	return fmt.Sprintf("its type is not offered to tenants: put it into the catalogue, or name it with `jetmesh webhooks update %s --type '%s'`",
		e.ID, strings.Join(union(types, []string{event.Type}), "' --type '"))
}

// noteUnsent reports in the endpoint's state that an event passed its filters, but was not allowed. For a tenant's
// endpoint that is normal, unless the endpoint gets nothing else, lists that type, or may have got it before it
// inherited its types.
func (r *Runner) noteUnsent(ctx context.Context, e *Endpoint, d mesh.Delivery[[]byte]) error {
	since := slices.MinFunc([]time.Time{hookstream.WrittenAt(d.Event.ID, d.Event.Time), r.m.Now()}, time.Time.Compare)
	if since.Before(e.CreatedAt) { // a scheduled event's id is as old as its schedule
		since = e.CreatedAt
	}
	since = since.Add(-clockskew.Servers).UTC().Truncate(time.Second)
	var note func(*webhook.Unsent) bool
	if e.Undecided() {
		note = func(u *webhook.Unsent) bool { return u.AddTenant(since) }
	} else if all, listed := e.allowsNoType(), slices.Contains(e.Types, d.Type); all || listed || e.Inherited {
		note = func(u *webhook.Unsent) bool { return u.AddType(d.Type, since, listed, all) }
	}
	if known := r.stateOf(e.ID).Unsent; note == nil || !note(&known) {
		return nil
	}
	return webhook.NewStates(r.m).ChangeUnsent(ctx, SubscriptionOf(e.ID), StateKey, note)
}

// queues reports whether the router copies an event that passes an endpoint's filters.
func (e *Endpoint) queues(event *mesh.Event) bool {
	return e.Inheriting || e.Allows(event.Type, tenant.Of(event.Headers))
}
