package webhooks

import (
	"context"
	"encoding/json"
	"errors"

	"golang.org/x/sync/semaphore"

	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/catalog"
)

// A catalog.Type has the JSON form of the API's WebhookEventType. Handlers return it inside a map, where package redact
// does not mask it, because a schema is not a payload.

// ListWebhookEventTypes returns the catalog of event types.
func (s *Handlers) ListWebhookEventTypes(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	type item struct {
		catalog.Type
		SchemaDerived bool `json:"schemaDerived,omitempty"`
	}
	list, derived, err := s.listedTypes(ctx)
	items := []item{}
	for _, t := range list {
		items = append(items, item{t, derived[t.Name]})
	}
	return handler.Out{Body: map[string]any{"items": items}}, err
}

// listedTypes returns the catalog, with schemas from shapes where an operator wrote none.
func (s *Handlers) listedTypes(ctx context.Context) (list []catalog.Type, derived map[string]bool, err error) {
	if list, err = catalog.New(s.Mesh).List(ctx); err != nil {
		return nil, nil, err
	}
	return list, s.schemas.Complete(ctx, s.Deps, list), nil
}

// validationSlot allows one validation at a time, to limit memory. A schema's validation collects every error, which
// can take a thousand times the size of the event type.
var validationSlot = semaphore.NewWeighted(1)

// PutWebhookEventType adds an event type to the catalog, or replaces it.
func (s *Handlers) PutWebhookEventType(ctx context.Context, r handler.In[handler.None, catalog.Type]) (handler.Out, error) {
	if err := validationSlot.Acquire(ctx, 1); err != nil {
		return handler.Out{}, err
	}
	defer validationSlot.Release(1)
	r.Body.Name = r.Id
	if err := catalog.New(s.Mesh).Put(ctx, *r.Body); err != nil {
		return handler.Out{}, err
	}
	s.Backup.Save(ctx, backup.EventType, r.Id)
	return eventTypeOf(*r.Body)
}

// DeleteWebhookEventType removes an event type from the catalog. A tenant's endpoint then gets it only if an operator
// has named it.
func (s *Handlers) DeleteWebhookEventType(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	t, err := catalog.New(s.Mesh).Remove(ctx, r.Id)
	if errors.Is(err, catalog.ErrNotFound) {
		err = problem.New(404, problem.CodeNotFound, problem.Message(err))
	}
	if err != nil {
		return handler.Out{}, err
	}
	s.Backup.Save(ctx, backup.EventType, r.Id)
	return eventTypeOf(t)
}

func eventTypeOf(t catalog.Type) (handler.Out, error) {
	var fields map[string]json.RawMessage // raw values keep large numbers exact
	err := render.ViaJSON(t, &fields)
	return handler.Out{Body: fields}, err
}

// GetWebhookAsyncAPI returns the catalog as an AsyncAPI document.
func (s *Handlers) GetWebhookAsyncAPI(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	list, _, err := s.listedTypes(ctx)
	return handler.Out{Body: catalog.AsyncAPI(list)}, err
}
