package webhooks

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/webhooks/endpoints"
)

// ListWebhookDeliveries returns a page of one endpoint's requests, newest first.
func (s *Handlers) ListWebhookDeliveries(ctx context.Context, r handler.In[client.ListWebhookDeliveriesParams, handler.None]) (handler.Out, error) {
	p := client.SearchWebhookDeliveriesParams{EndpointId: r.Id, Limit: r.Params.Limit, Cursor: r.Params.Cursor}
	return s.SearchWebhookDeliveries(ctx, handler.In[client.SearchWebhookDeliveriesParams, handler.None]{Params: p})
}

// SearchWebhookDeliveries searches the requests to all endpoints that the caller may see, newest first.
func (s *Handlers) SearchWebhookDeliveries(ctx context.Context, r handler.In[client.SearchWebhookDeliveriesParams, handler.None]) (_ handler.Out, err error) {
	p := &r.Params
	q := endpoints.Query{
		Endpoint: p.EndpointId, Succeeded: p.Outcome == "succeeded", Failed: p.Outcome == "failed", Status: p.Status, EventID: p.EventId, Type: p.EventType,
		From: p.From, To: p.To,
	}
	var searched []*endpoints.Endpoint
	if q.Endpoint != "" {
		var e endpoints.Endpoint
		e, _, err = s.matchCreatedEndpoint(ctx, q.Endpoint, "")
		searched = append(searched, &e)
	} else {
		searched, err = s.visibleEndpoints(ctx)
		q.Among = among(searched)
	}
	if err != nil {
		return handler.Out{}, err
	}
	q.CopyIDs = copyIDs(q.EventID, searched...)
	q.Hide = hiddenAttempts(ctx, searched...)
	var before uint64
	if p.Cursor != "" {
		if before, err = strconv.ParseUint(p.Cursor, 10, 64); err != nil || before == 0 {
			return handler.Out{}, problem.ErrCursor
		}
	}
	list, next, err := endpoints.Attempts{Mesh: s.Mesh}.Search(ctx, q, cmp.Or(p.Limit, 50), before)
	answer := client.WebhookAttemptPage{Items: []client.WebhookAttempt{}}
	for i := range list {
		answer.Items = append(answer.Items, webhookAttemptOf(&list[i]))
	}
	s.HiddenByOutbox(ctx).All.Hide(answer.Items)
	if next > 0 {
		answer.NextCursor = strconv.FormatUint(next, 10)
	}
	return handler.Out{Body: answer}, err
}

// hiddenAttempts hides from a tenant the requests that were made before an endpoint was the tenant's.
func hiddenAttempts(ctx context.Context, list ...*endpoints.Endpoint) func(*endpoints.Attempt) bool {
	if access.TenantOf(ctx) == nil {
		return nil
	}
	return func(a *endpoints.Attempt) bool {
		return !a.ToTenant && slices.ContainsFunc(list, func(e *endpoints.Endpoint) bool { return e.Narrowed && e.ID == a.Endpoint })
	}
}

// copyIDs returns the ids under which endpoints get a published event.
func copyIDs(published string, list ...*endpoints.Endpoint) (ids []string) {
	id, err := uuid.Parse(published)
	if err != nil {
		return nil
	}
	consumers := map[string]bool{}
	for _, e := range list {
		for _, consumer := range e.Consumers {
			consumers[consumer] = true
		}
	}
	for _, consumer := range slices.Sorted(maps.Keys(consumers)) {
		ids = append(ids, render.FirstCopyID(id, consumer))
	}
	return ids
}

// among returns a filter for the ids of endpoints. It also excludes notification rules, which share the log.
func among(list []*endpoints.Endpoint) func(string) bool {
	ids := make(map[string]bool, len(list))
	for _, e := range list {
		ids[e.ID] = true
	}
	return func(id string) bool { return ids[id] }
}

// GetWebhookStats returns the success rate and latency of an endpoint's latest requests.
func (s *Handlers) GetWebhookStats(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	e, _, err := s.matchCreatedEndpoint(ctx, r.Id, "")
	if err != nil {
		return handler.Out{}, err
	}
	st, err := endpoints.Attempts{Mesh: s.Mesh}.StatsOf(ctx, endpoints.Query{Endpoint: e.ID, Hide: hiddenAttempts(ctx, &e)})
	return handler.Out{Body: client.WebhookStats{
		Attempts: st.Attempts, Succeeded: st.Succeeded, SuccessRate: float32(st.Succeeded) / float32(max(st.Attempts, 1)), Since: st.Since,
		P50Ms: float32(render.Millis(st.P50)), P95Ms: float32(render.Millis(st.P95)), P99Ms: float32(render.Millis(st.P99)),
	}}, err
}
