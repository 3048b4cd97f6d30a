package admin

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
)

// webhookHandlers has a method for each operation on webhook endpoints, their deliveries and their event types.
type webhookHandlers struct {
	*handler.Deps
	snapshots *snapshot.Lookout // nil when an operation is called without HTTP
}

func (s *webhookHandlers) jobs() *bulk.BulkHandlers { return &bulk.BulkHandlers{Deps: s.Deps} }

// all returns every endpoint that the caller may see.
func (s *webhookHandlers) all(ctx context.Context) ([]client.WebhookEndpoint, error) {
	list, err := s.listWebhookEndpoints(ctx, handler.In[client.ListWebhookEndpointsParams, handler.None]{})
	if err != nil {
		return nil, err
	}
	return list.Body.(client.WebhookEndpointList).Items, nil
}
