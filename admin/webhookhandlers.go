package admin

import (
	"context"

	"jetmesh/admin/client"
)

// webhookHandlers has a method for each operation on webhook endpoints, their deliveries and their event types.
type webhookHandlers struct {
	*deps
	snapshots *lookout // nil when an operation is called without HTTP
}

func (s *webhookHandlers) jobs() *bulkHandlers { return &bulkHandlers{deps: s.deps} }

// all returns every endpoint that the caller may see.
func (s *webhookHandlers) all(ctx context.Context) ([]client.WebhookEndpoint, error) {
	list, err := s.listWebhookEndpoints(ctx, in[client.ListWebhookEndpointsParams, none]{})
	if err != nil {
		return nil, err
	}
	return list.Body.(client.WebhookEndpointList).Items, nil
}
