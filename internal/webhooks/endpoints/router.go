package endpoints

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// RouterOf returns the name of the router that copies a consumer's events to the endpoints' queues.
func RouterOf(consumer string) string { return hookstream.RouterOf(consumer) }

// IsRouter reports whether a subscription is a router; see [RouterOf].
func IsRouter(s *meshtype.SubscriptionState) bool {
	return hookstream.IsRouter(s.Name)
}

// router returns the router subscription of a consumer. It is ordered, so that every queue gets an aggregate's events
// in stream order.
func router(consumer string, since time.Time, route mesh.Handler) mesh.Subscription {
	s := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), route)
	if taps.RouterConsumer(consumer) != consumer {
		s = mesh.Tap(hookstream.RouterTap, s)
		s.Start.Since = since
	}
	s.Name = RouterOf(consumer)
	s.Title = "Copies events to webhook endpoints"
	s.Concurrency = 64
	s.AckWait = hookstream.RouterAckWait
	return engine.BuiltIn(s)
}

// routerStarts returns each consumer's router's start, which never changes once it is stored: that of its oldest queue.
func routerStarts(list []*Endpoint) map[string]time.Time {
	starts := map[string]time.Time{}
	for _, e := range list {
		for _, consumer := range e.Consumers {
			if since, known := starts[consumer]; e.Queued() && (!known || e.QueuedSince().Before(since)) {
				starts[consumer] = e.QueuedSince()
			}
		}
	}
	return starts
}

// route copies an event to the queue of every matching endpoint. After an error the event is routed again, and the
// stream deduplicates the copies.
func (r *Runner) route(ctx context.Context, d mesh.Delivery[[]byte]) error {
	if err := r.registry.directory.sync(ctx); err != nil { // an endpoint created before the event must get it
		return r.postponeRouting(err)
	}
	since, until := d.PublishedAt(), d.PublishedAt()
	refilled := since.IsZero()
	if refilled {
		since = hookstream.WrittenAt(d.Event.ID, d.Event.Time)
		until = r.m.Now()
	}
	repeated := d.Republished
	d.Generation, d.Failures, d.LastAttempt, d.Republished = 0, 0, 0, false // those are the router's
	copying, ctx := errgroup.WithContext(ctx)
	copying.SetLimit(8)
	for _, e := range r.registry.directory.matching(&d.Event) {
		if refilled && since.After(e.CreatedAt.Add(-clockskew.Servers)) || !since.Before(e.QueuedSince()) {
			copying.Go(func() error {
				if !e.queues(&d.Event) {
					return r.noteUnsent(ctx, e, d)
				}
				err := r.writer.Write(ctx, SubscriptionOf(e.ID), e.Ordered, d.Event, since, until)
				if err == nil && repeated && e.Ordered {
					return r.writer.NoteRepeat(ctx, SubscriptionOf(e.ID), d.Event)
				}
				return err
			})
		}
	}
	return r.postponeRouting(copying.Wait())
}

// postponeRouting turns an error into a postponement, which uses up no attempt. If the router dead-lettered an event,
// every endpoint would miss it.
func (r *Runner) postponeRouting(err error) error {
	if err == nil {
		return nil
	}
	if r.cfg.Conn.IsConnected() {
		r.logLimiter.Do(func() { logging.Retry(r.log, err).Msg("events cannot be copied to webhook queues, trying again") })
	}
	return mesh.Postpone(time.Second, invoke.Fault{Err: err})
}
