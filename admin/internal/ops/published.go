package ops

import (
	"cmp"
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// These constants bound the subscribers that a response lists for one event. The response's counts cover all
// subscribers.
const (
	maxListedSubscribers = 20
	maxShownSubscribers  = 2000
)

// ListPublishedEvents returns a page of published events, newest first, without payloads.
func (s *Handlers) ListPublishedEvents(ctx context.Context, r handler.In[client.ListPublishedEventsParams, handler.None]) (handler.Out, error) {
	p, reader := r.Params, s.eventReader(ctx)
	if err := s.checkTenantFilter(ctx, p.Tenant); err != nil {
		return handler.Out{}, err
	}
	page, err := published.Log{DB: s.DB, Schema: s.Schema}.FindByPayload(ctx, published.Query{
		Type: p.EventType, AggregateType: p.AggregateType, AggregateID: p.AggregateId, IdempotencyKey: p.IdempotencyKey, TraceID: p.TraceId,
		Tenant: p.Tenant, From: p.From, To: p.To,
	}, s.payloadMatcher(ctx, p.PayloadText), p.Limit, p.Cursor)
	if err != nil {
		return handler.Out{}, err
	}
	waits, err := s.waitsOfCopies(ctx, page.Items...)
	answer := client.PublishedEventPage{Items: make([]client.PublishedEvent, len(page.Items)), NextCursor: page.NextCursor, SearchedTo: render.UTC(page.SearchedTo)}
	for i := range page.Items {
		answer.Items[i] = reader.describePublished(&page.Items[i], waits, maxListedSubscribers)
	}
	return handler.Out{Body: answer}, err
}

// GetPublishedEvent returns one published event with its payload and each subscriber's status.
func (s *Handlers) GetPublishedEvent(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	e, err := published.Log{DB: s.DB, Schema: s.Schema}.Get(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	waits, err := s.waitsOfCopies(ctx, e)
	if err != nil {
		return handler.Out{}, err
	}
	answer := s.eventReader(ctx).describePublished(&e, waits, maxShownSubscribers)
	answer.Headers = webhook.ShownHeaders(e.Headers)
	answer.Payload, answer.PayloadBase64 = render.Payload(e.Payload, e.ContentType)
	return handler.Out{Body: answer}, nil
}

// waitsOfCopies returns why the copies of events wait, by their seq.
func (s *Handlers) waitsOfCopies(ctx context.Context, events ...published.Event) (map[int64]eventstate.StoredWait, error) {
	var rows []store.Row
	for i := range events {
		for _, status := range events[i].Subscribers {
			if row, found := copyOf(&events[i], &status); found && row.ID != "" {
				rows = append(rows, row)
			}
		}
	}
	return s.Waits(ctx, handler.Unsettled(rows))
}

func (r eventReader) describePublished(e *published.Event, waits map[int64]eventstate.StoredWait, maxSubscribers int) client.PublishedEvent {
	answer := client.PublishedEvent{
		Id: e.ID, EventType: e.Type, AggregateType: e.AggregateType, AggregateId: e.AggregateID, IdempotencyKey: e.IdempotencyKey, TraceId: e.TraceID,
		ContentType: e.ContentType, CreatedAt: e.CreatedAt.UTC(), NumberedAt: render.UTC(e.NumberedAt), Position: e.Position,
		SubscriberCount: len(e.Subscribers), Subscribers: []client.SubscriberStatus{}, States: []client.StateCount{}, Tenant: tenant.Of(e.Headers),
	}
	for _, c := range e.Counts() {
		answer.States = append(answer.States, client.StateCount{State: string(c.State), Count: c.Count})
	}
	byState, planned := map[client.EventState]int{}, map[string]int{}
	for i, s := range e.Subscribers {
		status := client.SubscriberStatus{
			Consumer: s.Consumer, State: string(s.State), Removed: s.Removed, CopyId: s.CopyID, RetryCount: s.RetryCount,
			NextRetryAt: render.UTC(s.NextRetryAt), ErrorCode: s.ErrorCode, UpdatedAt: render.UTC(s.UpdatedAt),
		}
		if row, found := copyOf(e, &s); found {
			status.EventState, status.Running, status.WaitReason = r.explain(&row, waits[s.CopySeq])
			byState[status.EventState]++
		}
		if status.WaitReason.Code == eventstate.Postponed {
			planned[string(status.EventState)]++
		}
		if access.ActorOf(r.ctx).MissingPermission(access.ViewEvents, s.Consumer) == "" {
			status.ErrorMessage, _ = render.SplitStack(s.ErrorMessage)
		}
		if i < maxSubscribers {
			answer.Subscribers = append(answer.Subscribers, status)
		}
	}
	for _, state := range eventstate.All {
		if n := byState[client.EventState(state)]; n > 0 {
			answer.EventStates = append(answer.EventStates, client.StateCount{State: state, Count: n, Planned: planned[state]})
		}
	}
	return answer
}

// copyOf returns the columns of a subscriber's copy that decide its state. A copy that is yet to be made is pending.
func copyOf(e *published.Event, s *published.Status) (_ store.Row, found bool) {
	row := store.Row{
		Event: mesh.Event{ID: s.CopyID, Consumer: s.Consumer, AggregateType: e.AggregateType, AggregateID: e.AggregateID},
		Seq:   s.CopySeq, Status: cmp.Or(s.CopyStatus, outbox.StatusPending), Held: s.State == published.Held, HeldBy: s.HeldBy,
	}
	if !s.NextRetryAt.IsZero() {
		row.NextRetryAt = &s.NextRetryAt
	}
	return row, s.CopyID != "" || s.State == published.NotCopied
}
