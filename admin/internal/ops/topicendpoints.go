package ops

import (
	"context"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/webhook/endpoints"
)

// endpointsByTopic sums up the health of the webhook endpoints that take each published type. They share one
// subscriber, which has no subscription of its own.
func endpointsByTopic(ctx context.Context, snap *snapshot.Snapshot, facts *subhealth.Facts, subscriptions map[string]subhealth.Health) map[string]subhealth.Health {
	sums := map[string]subhealth.Health{}
	for i := range snap.Endpoints {
		e := &snap.Endpoints[i]
		if !slices.Contains(e.Consumers, endpoints.TopicsConsumer) {
			continue
		}
		h, listed := subscriptions[e.Subscription]
		if e.Queued && (!listed || h.State == subhealth.Removed) {
			h = facts.Of(facts.Queues.Subscription(e.Subscription))
		}
		h = snap.EndpointState(e).Health(h, facts.Now)
		for j := range h.Conditions {
			attribute(ctx, &h.Conditions[j], e)
		}
		for _, eventType := range e.EventTypes {
			sums[eventType] = addHealth(sums[eventType], h)
		}
	}
	return sums
}

// attribute words an endpoint's condition as one of the subscriber, as far as the caller may see endpoints.
func attribute(ctx context.Context, c *subhealth.Condition, e *client.WebhookEndpoint) {
	if access.ActorOf(ctx).May(access.ViewEndpoints) {
		c.Evidence = "sends to the endpoint " + e.Name + ", which " + c.Evidence
		return
	}
	c.Evidence = "sends to an endpoint in the state " + c.State
	c.Remedy = ""
}

// addHealth adds up counts and conditions. It leaves the verdict to [subhealth.OfSubscriber].
func addHealth(sum, h subhealth.Health) subhealth.Health {
	sum.Waiting += h.Waiting
	sum.Retrying += h.Retrying
	sum.Exhausted += h.Exhausted
	sum.Conditions = append(sum.Conditions, h.Conditions...)
	if !h.OldestAt.IsZero() && (sum.OldestAt.IsZero() || h.OldestAt.Before(sum.OldestAt)) {
		sum.OldestAt = h.OldestAt
	}
	return sum
}
