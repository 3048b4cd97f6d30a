package client

import (
	"context"
	"iter"
)

const scheduledEventsPath = "scheduled-events"

// ListScheduledEvents returns a page of the events that are scheduled for later, earliest first.
func (c *Client) ListScheduledEvents(ctx context.Context, p ...ListScheduledEventsParams) (EventPage, error) {
	return get[EventPage](ctx, c, p, scheduledEventsPath)
}

// ScheduledEvents iterates over all pages of [Client.ListScheduledEvents]. Limit sets the page size.
func (c *Client) ScheduledEvents(ctx context.Context, p ...ListScheduledEventsParams) iter.Seq2[Event, error] {
	return pages[Event](ctx, c, p, scheduledEventsPath)
}

// MoveScheduledEvent reschedules an event.
func (c *Client) MoveScheduledEvent(ctx context.Context, id string, a MoveAction, p ...MoveScheduledEventParams) (Event, error) {
	return post[Event](ctx, c, a, p, scheduledEventsPath, id, "move")
}

// CancelScheduledEvent deletes a scheduled event.
func (c *Client) CancelScheduledEvent(ctx context.Context, id string, a Action, p ...CancelScheduledEventParams) (Event, error) {
	return post[Event](ctx, c, a, p, scheduledEventsPath, id, "cancel")
}
