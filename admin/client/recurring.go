package client

import (
	"context"
	"iter"
)

const recurringEventsPath = "recurring-events"

// ListRecurringEvents returns a page of the recurring events, by name.
func (c *Client) ListRecurringEvents(ctx context.Context, p ...ListRecurringEventsParams) (RecurringEventPage, error) {
	return get[RecurringEventPage](ctx, c, p, recurringEventsPath)
}

// RecurringEvents iterates over all pages of [Client.ListRecurringEvents]. Limit sets the page size.
func (c *Client) RecurringEvents(ctx context.Context, p ...ListRecurringEventsParams) iter.Seq2[RecurringEvent, error] {
	return pages[RecurringEvent](ctx, c, p, recurringEventsPath)
}

// GetRecurringEvent returns one recurring event.
func (c *Client) GetRecurringEvent(ctx context.Context, name string) (RecurringEvent, error) {
	return get[RecurringEvent](ctx, c, nil, recurringEventsPath, name)
}

// PauseRecurringEvent stops a recurring event's occurrences.
func (c *Client) PauseRecurringEvent(ctx context.Context, name string, a Action, p ...PauseRecurringEventParams) (RecurringEvent, error) {
	return post[RecurringEvent](ctx, c, a, p, recurringEventsPath, name, "pause")
}

// ResumeRecurringEvent continues a recurring event with its next time from now on.
func (c *Client) ResumeRecurringEvent(ctx context.Context, name string, a Action, p ...ResumeRecurringEventParams) (RecurringEvent, error) {
	return post[RecurringEvent](ctx, c, a, p, recurringEventsPath, name, "resume")
}

// RunRecurringEvent makes an extra event now.
func (c *Client) RunRecurringEvent(ctx context.Context, name string, a Action, p ...RunRecurringEventParams) (RecurringEvent, error) {
	return post[RecurringEvent](ctx, c, a, p, recurringEventsPath, name, "run")
}

// RemoveRecurringEvent deletes a recurring event that no process declares.
func (c *Client) RemoveRecurringEvent(ctx context.Context, name string, a Action, p ...RemoveRecurringEventParams) (RecurringEvent, error) {
	return post[RecurringEvent](ctx, c, a, p, recurringEventsPath, name, "remove")
}
