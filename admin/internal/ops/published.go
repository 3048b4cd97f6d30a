package ops

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/render"
	"jetmesh/outbox/published"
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
	p := r.Params
	page, err := published.Log{DB: s.DB, Schema: s.Schema}.Find(ctx, published.Query{
		Type: p.EventType, AggregateType: p.AggregateType, AggregateID: p.AggregateId, IdempotencyKey: p.IdempotencyKey, TraceID: p.TraceId,
		From: p.From, To: p.To,
	}, p.Limit, p.Cursor)
	answer := client.PublishedEventPage{Items: make([]client.PublishedEvent, len(page.Items)), NextCursor: page.NextCursor}
	for i := range page.Items {
		answer.Items[i] = publishedEventOf(ctx, &page.Items[i], maxListedSubscribers)
	}
	return handler.Out{Body: answer}, err
}

// GetPublishedEvent returns one published event with its payload and each subscriber's status.
func (s *Handlers) GetPublishedEvent(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	e, err := published.Log{DB: s.DB, Schema: s.Schema}.Get(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	answer := publishedEventOf(ctx, &e, maxShownSubscribers)
	answer.Headers = webhook.ShownHeaders(e.Headers)
	answer.Payload, answer.PayloadBase64 = render.Payload(e.Payload, e.ContentType)
	return handler.Out{Body: answer}, nil
}

func publishedEventOf(ctx context.Context, e *published.Event, maxSubscribers int) client.PublishedEvent {
	answer := client.PublishedEvent{
		Id: e.ID, EventType: e.Type, AggregateType: e.AggregateType, AggregateId: e.AggregateID, IdempotencyKey: e.IdempotencyKey, TraceId: e.TraceID,
		ContentType: e.ContentType, CreatedAt: e.CreatedAt.UTC(), NumberedAt: render.UTC(e.NumberedAt), Position: e.Position,
		SubscriberCount: len(e.Subscribers), Subscribers: []client.SubscriberStatus{}, States: []client.StateCount{},
	}
	for _, c := range e.Counts() {
		answer.States = append(answer.States, client.StateCount{State: string(c.State), Count: c.Count})
	}
	for _, s := range e.Subscribers[:min(len(e.Subscribers), maxSubscribers)] {
		status := client.SubscriberStatus{
			Consumer: s.Consumer, State: string(s.State), Removed: s.Removed, CopyId: s.CopyID, RetryCount: s.RetryCount,
			NextRetryAt: render.UTC(s.NextRetryAt), ErrorCode: s.ErrorCode, UpdatedAt: render.UTC(s.UpdatedAt),
		}
		if access.ActorOf(ctx).MissingPermission(access.ViewEvents, s.Consumer) == "" {
			status.ErrorMessage, _ = render.SplitStack(s.ErrorMessage)
		}
		answer.Subscribers = append(answer.Subscribers, status)
	}
	return answer
}
