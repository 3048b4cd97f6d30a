package endpoints

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"jetmesh/mesh"
)

// RouterOf is the name of the tap that copies a consumer's events to the queues of endpoints.
func RouterOf(consumer string) string {
	name := "webhook-router_" + consumer
	if len(name) > 64 {
		name = fmt.Sprintf("%.47s-%.8x", name, sha256.Sum256([]byte(consumer)))
	}
	return name
}

// IsRouter reports whether a subscription is one.
func IsRouter(s *mesh.SubscriptionState) bool {
	return s.Kind == mesh.KindTap && len(s.Consumers) == 1 && s.Name == RouterOf(s.Consumers[0])
}

// router is ordered, so that every queue has the events of an aggregate in the order of the stream.
func router(consumer string, since time.Time, route mesh.Handler) mesh.Subscription {
	s := mesh.Tap(RouterOf(consumer), mesh.OnRaw(consumer, mesh.AnyType, route))
	s.Title, s.Start.Since, s.Ordered, s.Concurrency, s.AckWait = "Copies events to webhook endpoints", since, true, 64, 10*time.Second
	return s
}

// route copies an event to every queue that wants it. After a fault it runs again, and the stream drops the copies that it has.
func (r *Runner) route(ctx context.Context, d mesh.Delivery[[]byte]) error {
	if err := r.registry.directory.sync(ctx); err != nil { // an endpoint that was made before the event must get it
		return r.routeLater(err)
	}
	since, until := d.PublishedAt(), d.PublishedAt()
	refilled := since.IsZero()
	if refilled {
		since, until = writtenAt(&d.Event), r.m.Now()
	}
	copying, ctx := errgroup.WithContext(ctx)
	copying.SetLimit(8)
	for _, e := range r.registry.directory.wanting(&d.Event) {
		if refilled && since.After(e.CreatedAt.Add(-writerSkew)) || !since.Before(e.QueuedAt) {
			copying.Go(func() error { return r.writer.Write(ctx, SubscriptionOf(e.ID), d.Event, since, until) })
		}
	}
	return r.routeLater(copying.Wait())
}

// routeLater spends no attempt: a dead letter of the router would be missing at every endpoint.
func (r *Runner) routeLater(err error) error {
	if err == nil {
		return nil
	}
	if r.cfg.Conn.IsConnected() {
		r.rarely.Do(func() { r.log.Warn().Err(err).Msg("events cannot be copied to webhook queues, trying again") })
	}
	return mesh.Postpone(time.Second, err)
}

// writerSkew is how far a writer's clock may be behind the server's.
const writerSkew = 2 * time.Second

// writtenAt prefers the time in a generated id, since a writer may date an event back.
func writtenAt(e *mesh.Event) time.Time {
	if id, err := uuid.Parse(e.ID); err == nil && id.Version() == 7 {
		return time.Unix(id.Time().UnixTime())
	}
	return e.Time
}
