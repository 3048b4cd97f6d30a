package ops

import (
	"context"
	"slices"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/webhooks/endpoints"
)

// topicListeners returns the webhook endpoints that take published events, with their names if the caller may see those.
func topicListeners(ctx context.Context, snap *snapshot.Snapshot) (listeners []subhealth.Listener) {
	for i := range snap.Endpoints {
		e := &snap.Endpoints[i]
		if !slices.Contains(e.Consumers, endpoints.TopicsConsumer) {
			continue
		}
		l := subhealth.Listener{Endpoint: snap.EndpointState(e), Subscription: e.Subscription, EventTypes: e.EventTypes}
		if access.ActorOf(ctx).May(access.ViewEndpoints) {
			l.Name = e.Name
		}
		listeners = append(listeners, l)
	}
	return listeners
}
