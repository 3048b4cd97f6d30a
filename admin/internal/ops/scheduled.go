package ops

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/outbox"
)

// ListScheduledEvents returns a page of scheduled events, earliest first.
func (s *Handlers) ListScheduledEvents(ctx context.Context, r handler.In[client.ListScheduledEventsParams, handler.None]) (handler.Out, error) {
	p, reader := r.Params, s.eventReader(ctx)
	if err := s.checkTenantFilter(ctx, p.Tenant); err != nil {
		return handler.Out{}, err
	}
	among, err := access.Among(ctx, p.Consumer)
	if err != nil {
		return handler.Out{}, err
	}
	page, err := operator.Schema(s.Schema).ListScheduled(ctx, s.DB, operator.ScheduledFilter{ID: p.Id, Consumer: p.Consumer, Type: p.EventType, AggregateID: p.AggregateId,
		IdempotencyKey: p.IdempotencyKey, Tenant: p.Tenant, WithoutFlows: p.WithoutFlows, Among: among}, p.Limit, p.Cursor)
	answer := client.EventPage{Items: []client.Event{}, NextCursor: page.NextCursor}
	for i := range page.Items {
		if row := &page.Items[i]; p.Tenant == "" || access.ActorOf(ctx).MissingPermission(access.ViewEvents, row.Consumer) == "" {
			answer.Items = append(answer.Items, reader.describe(row, eventstate.StoredWait{}))
		}
	}
	return handler.Out{Body: answer}, err
}

// MoveScheduledEvent changes the time of a scheduled event.
func (s *Handlers) MoveScheduledEvent(ctx context.Context, r handler.In[client.MoveScheduledEventParams, client.MoveAction]) (handler.Out, error) {
	e, err := s.scheduledEvent(ctx, r.Id, false)
	if err != nil {
		return handler.Out{}, err
	}
	move := handler.Move{From: e.NotBefore.UTC(), To: r.Body.NotBefore.UTC()}
	e.NotBefore = move.To
	if e.EventType == flowstate.TypeTimer {
		return handler.Out{Body: e, Moved: move}, s.Flows().MoveTimer(ctx, e.AggregateId, e.Id, e.NotBefore)
	}
	return handler.Out{Body: e, Moved: move}, s.Schema.Reschedule(ctx, s.DB, e.Id, e.NotBefore)
}

// CancelScheduledEvent deletes a scheduled event.
func (s *Handlers) CancelScheduledEvent(ctx context.Context, r handler.In[client.CancelScheduledEventParams, client.Action]) (handler.Out, error) {
	e, err := s.scheduledEvent(ctx, r.Id, true)
	if err != nil {
		return handler.Out{}, err
	}
	e.Status = outbox.StatusSkipped
	e.State = client.EventSkipped
	return handler.Out{Body: e}, s.Schema.Cancel(ctx, s.DB, e.Id)
}

// scheduledEvent reads a scheduled event, and checks that the caller may act on it.
func (s *Handlers) scheduledEvent(ctx context.Context, id string, cancels bool) (client.Event, error) {
	page, err := operator.Schema(s.Schema).ListScheduled(ctx, s.DB, operator.ScheduledFilter{ID: id}, 1, "")
	if err != nil {
		return client.Event{}, err
	}
	if len(page.Items) == 0 || page.Items[0].ID != id {
		return client.Event{}, outbox.ErrNotScheduled
	}
	e := &page.Items[0]
	if err := access.CheckConsumer(ctx, e.Consumer); err != nil {
		return client.Event{}, err
	}
	if cancels && e.Type == flowstate.TypeTimer {
		return client.Event{}, problem.New(409, problem.CodeTransition,
			"the event is the deadline of flow "+e.AggregateID+", which would never end without it: retry or undo the flow, or move the event")
	}
	if cancels && (e.Type == flowstate.TypeKept || e.Type == flowstate.TypeSkipped) {
		return client.Event{}, problem.New(409, problem.CodeTransition,
			"a flow for "+e.AggregateID+" would miss the event: leave it, and it is gone within a minute")
	}
	return s.eventReader(ctx).describe(e, eventstate.StoredWait{}), nil
}

// eventStatusOf reports a scheduled event as pending, because clients accept only the known statuses. They can
// recognize it by notBefore.
func eventStatusOf(r *store.Row) client.EventStatus {
	if r.Status == outbox.StatusScheduled {
		return outbox.StatusPending
	}
	return client.EventStatus(r.Status)
}
