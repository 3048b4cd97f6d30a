package client

import (
	"context"
	"iter"
)

const scheduledEvents = "scheduled-events"

// ListScheduledEvents returns a page of the events that wait for their time, the earliest first.
func (c *Client) ListScheduledEvents(ctx context.Context, p ...ListScheduledEventsParams) (EventPage, error) {
	return get[EventPage](ctx, c, p, scheduledEvents)
}

// ScheduledEvents goes through all pages of [Client.ListScheduledEvents]. Limit is the size of a page.
func (c *Client) ScheduledEvents(ctx context.Context, p ...ListScheduledEventsParams) iter.Seq2[Event, error] {
	return pages[Event](ctx, c, p, scheduledEvents)
}

// MoveScheduledEvent gives a scheduled event another time.
func (c *Client) MoveScheduledEvent(ctx context.Context, id string, a MoveAction, p ...MoveScheduledEventParams) (Event, error) {
	return post[Event](ctx, c, a, p, scheduledEvents, id, "move")
}

// CancelScheduledEvent deletes a scheduled event.
func (c *Client) CancelScheduledEvent(ctx context.Context, id string, a Action, p ...CancelScheduledEventParams) (Event, error) {
	return post[Event](ctx, c, a, p, scheduledEvents, id, "cancel")
}
