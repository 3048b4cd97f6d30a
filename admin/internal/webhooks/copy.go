package webhooks

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/webhook"
)

// GetWebhookEndpointOrCopy is GetWebhookEndpoint, with the copy in Postgres as a fallback while NATS is disconnected.
func (s *Handlers) GetWebhookEndpointOrCopy(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	return withBackupFallback(s, s.GetWebhookEndpoint, s.getCopiedEndpoint)(ctx, r)
}

// ListWebhookEndpointsOrCopy is ListWebhookEndpoints, with the copy in Postgres as a fallback while NATS is
// disconnected.
func (s *Handlers) ListWebhookEndpointsOrCopy(ctx context.Context, r handler.In[client.ListWebhookEndpointsParams, handler.None]) (handler.Out, error) {
	return withBackupFallback(s, s.ListWebhookEndpoints, s.listCopiedEndpoints)(ctx, r)
}

// withBackupFallback returns a handler that reads from the copy in Postgres while NATS is disconnected. If the copy
// fails too, the handler returns the error from NATS.
func withBackupFallback[P any](s *Handlers, read, readCopy func(context.Context, handler.In[P, handler.None]) (handler.Out, error)) func(context.Context, handler.In[P, handler.None]) (handler.Out, error) {
	return func(ctx context.Context, r handler.In[P, handler.None]) (handler.Out, error) {
		if s.Mesh.Conn().IsConnected() {
			return read(ctx, r)
		}
		if done, err := readCopy(ctx, r); err == nil {
			return done, nil
		}
		return read(ctx, r)
	}
}

// copiedEndpoints reads, from the copy in Postgres, the endpoints that the caller may see, oldest first.
func (s *Handlers) copiedEndpoints(ctx context.Context) ([]client.WebhookEndpoint, error) {
	documents, err := s.Backup.Documents(ctx, backup.Endpoint)
	if err != nil {
		return nil, err
	}
	states, err := s.Backup.Documents(ctx, backup.State)
	if err != nil {
		return nil, err
	}
	list := []client.WebhookEndpoint{}
	for id, data := range documents {
		var e endpoints.Endpoint
		var st webhook.State
		if err := json.Unmarshal(data, &e); err != nil {
			return nil, err
		}
		if data := states[endpoints.SubscriptionOf(id)+"."+endpoints.StateKey]; data != nil {
			if err := json.Unmarshal(data, &st); err != nil {
				return nil, err
			}
		}
		if access.TenantOf(ctx).CanSee(&e) {
			st = access.TenantOf(ctx).RedactState(st)
			shown := endpointOf(&e, &st)
			shown.FromCopy = true
			shown.WaitingUnknown = true
			list = append(list, shown)
		}
	}
	slices.SortFunc(list, func(a, b client.WebhookEndpoint) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.Id, b.Id))
	})
	return list, nil
}

var errNoCopy = errors.New("admin: the copy has no such endpoint")

// listCopiedEndpoints lists the endpoints from the backup in Postgres. It returns an error instead of an empty list,
// because only a list's items can say that they come from the backup.
func (s *Handlers) listCopiedEndpoints(ctx context.Context, r handler.In[client.ListWebhookEndpointsParams, handler.None]) (handler.Out, error) {
	list, err := s.copiedEndpoints(ctx)
	list = slices.DeleteFunc(list, func(e client.WebhookEndpoint) bool { return r.Params.Tenant != "" && e.Tenant != r.Params.Tenant })
	if len(list) == 0 {
		return handler.Out{}, cmp.Or(err, errNoCopy)
	}
	return handler.Out{Body: client.WebhookEndpointList{Items: list}}, nil
}

func (s *Handlers) getCopiedEndpoint(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	list, err := s.copiedEndpoints(ctx)
	i := slices.IndexFunc(list, func(e client.WebhookEndpoint) bool { return e.Id == r.Id })
	if i < 0 {
		return handler.Out{}, cmp.Or(err, errNoCopy)
	}
	return handler.Out{Body: list[i]}, nil
}
