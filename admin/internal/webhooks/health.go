package webhooks

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/meshtype"
)

// addHealth gives each endpoint the health of its subscription. A tenant does not learn the conditions, which name
// processes and their errors.
func (s *Handlers) addHealth(ctx context.Context, list []client.WebhookEndpoint) {
	if len(list) == 0 || access.ActorOf(ctx).Name == "" {
		return
	}
	snap, known := s.Snapshots.Known(ctx)
	if !known {
		return
	}
	snap.Endpoints = list
	facts := snap.HealthFacts(ctx, snap.Tally(s.Failures))
	durables := map[string]*meshtype.SubscriptionState{}
	for i := range snap.Subscriptions {
		if sub := &snap.Subscriptions[i]; sub.Exists() {
			durables[sub.Name] = sub
		}
	}
	for i := range list {
		e := &list[i]
		var health subhealth.Health
		if sub := durables[e.Subscription]; sub != nil {
			health = facts.Of(sub)
		} else if e.Queued {
			health = facts.Of(facts.Queues.Subscription(e.Subscription))
		} else {
			health = facts.OfUnlisted(e.Subscription)
		}
		e.Health = snapshot.ToAPI(snap.EndpointState(e).Health(health, facts.Now))
		if access.TenantOf(ctx) != nil {
			e.Health.Conditions = nil
		}
	}
}
