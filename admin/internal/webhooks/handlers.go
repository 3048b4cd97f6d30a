package webhooks

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/admin/internal/typedocs"
)

// Handlers has a method for each operation on webhook endpoints, their deliveries and their event types.
type Handlers struct {
	*handler.Deps
	Snapshots *snapshot.Cache

	schemas typedocs.Schemas
}

func (s *Handlers) jobs() *bulk.Handlers {
	return &bulk.Handlers{Deps: s.Deps, Snapshots: s.Snapshots}
}

// All returns every endpoint that the caller may see.
func (s *Handlers) All(ctx context.Context) ([]client.WebhookEndpoint, error) {
	list, err := s.ListWebhookEndpoints(ctx, handler.In[client.ListWebhookEndpointsParams, handler.None]{})
	if err != nil {
		return nil, err
	}
	return list.Body.(client.WebhookEndpointList).Items, nil
}
