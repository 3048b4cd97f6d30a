package erase

import (
	"context"
	"fmt"
	"slices"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// readEndpoints returns the webhook endpoints by the names of their subscriptions. It reads them only if a durable
// belongs to an endpoint or routes events to some.
func (x *erasure) readEndpoints(ctx context.Context) (map[string]*endpoints.Endpoint, error) {
	if !slices.ContainsFunc(x.durables, func(d meshtype.Durable) bool { return hookstream.IsWebhooks(d.Subscription) }) {
		return nil, nil
	}
	list, err := endpoints.NewRegistry(x.Mesh).Current(ctx)
	if err != nil {
		return nil, fmt.Errorf("admin: read the webhook endpoints: %w", err)
	}
	byName := map[string]*endpoints.Endpoint{}
	for _, e := range list {
		byName[endpoints.SubscriptionOf(e.ID)] = e
	}
	return byName, nil
}

// findAwaiting marks a message of the events stream as unfinished for each durable that may still need it. A resent
// event has no unsettled row to tell that, and the row of a router does not name the endpoints.
func (x *erasure) findAwaiting(e *mesh.Event, msg *streamread.Message) {
	for _, d := range x.durables {
		replayed := msg.Subject == x.Mesh.Names.ReplaySubject(d.Subscription, e.Consumer, e.Type)
		routed := hookstream.IsRouter(d.Subscription) && msg.Subject == x.Mesh.Names.EventSubject(e.Consumer, e.Type)
		behind := d.Lag() > 0 && d.AckFloor < msg.Seq
		if (replayed || routed) && behind && slices.Contains(d.Consumers, e.Consumer) {
			for _, receiver := range x.receivers(d.Subscription, taps.Original(e)) {
				x.addUnfinished(e.ID, x.describe(receiver))
			}
		}
	}
}

// receivers returns who gets an event through a durable: its subscription, or for a router the endpoints that want it.
func (x *erasure) receivers(subscription string, e *mesh.Event) (names []string) {
	if !hookstream.IsRouter(subscription) {
		return []string{subscription}
	}
	for name, endpoint := range x.endpoints {
		if endpoint.Queued() && endpoint.Wants(e) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// describe names a subscription for an operator.
func (x *erasure) describe(subscription string) string {
	if endpoint := x.endpoints[subscription]; endpoint != nil {
		return fmt.Sprintf("webhook endpoint %q (%s)", endpoint.Name, endpoint.ID)
	}
	return "subscription " + subscription
}
