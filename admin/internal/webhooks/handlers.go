package webhooks

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
)

// WebhookHandlers has a method for each operation on webhook endpoints, their deliveries and their event types.
type WebhookHandlers struct {
	*handler.Deps
	Snapshots *snapshot.Lookout // nil when an operation is called without HTTP
}

func (s *WebhookHandlers) jobs() *bulk.BulkHandlers { return &bulk.BulkHandlers{Deps: s.Deps} }

// All returns every endpoint that the caller may see.
func (s *WebhookHandlers) All(ctx context.Context) ([]client.WebhookEndpoint, error) {
	list, err := s.ListWebhookEndpoints(ctx, handler.In[client.ListWebhookEndpointsParams, handler.None]{})
	if err != nil {
		return nil, err
	}
	return list.Body.(client.WebhookEndpointList).Items, nil
}
