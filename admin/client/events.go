package client

import (
	"context"
	"iter"
)

const eventsPath = "events"

// ListEvents returns a page of events, newest first, without payloads.
func (c *Client) ListEvents(ctx context.Context, p ...ListEventsParams) (EventPage, error) {
	return get[EventPage](ctx, c, p, eventsPath)
}

// Events iterates over all pages of [Client.ListEvents]. Limit sets the page size.
func (c *Client) Events(ctx context.Context, p ...ListEventsParams) iter.Seq2[Event, error] {
	return pages[Event](ctx, c, p, eventsPath)
}

// CountEvents counts the events that match, by state.
func (c *Client) CountEvents(ctx context.Context, p ...CountEventsParams) (EventCounts, error) {
	return get[EventCounts](ctx, c, p, "event-counts")
}

// GetEvent returns an event with its payload, attempts and failures.
func (c *Client) GetEvent(ctx context.Context, id string) (EventDetail, error) {
	return get[EventDetail](ctx, c, nil, eventsPath, id)
}

// SummarizeEvents counts failed and skipped events in groups.
func (c *Client) SummarizeEvents(ctx context.Context, p ...SummarizeEventsParams) (EventSummary, error) {
	return get[EventSummary](ctx, c, p, eventsPath, "failure-summary")
}

// ListFailureGroups returns failures grouped by cause, including failed webhooks and events waiting for disabled webhook
// endpoints.
func (c *Client) ListFailureGroups(ctx context.Context, p ...ListFailureGroupsParams) (FailureGroupList, error) {
	return get[FailureGroupList](ctx, c, p, "failure-groups")
}

// GetFailureOrigin says whether a failure group's failures come from one process or build.
func (c *Client) GetFailureOrigin(ctx context.Context, p ...GetFailureOriginParams) (FailureOrigin, error) {
	return get[FailureOrigin](ctx, c, p, "failure-groups", "origin")
}

// EnqueueEvent creates an event. If an event with the same idempotency key exists, it returns that event instead.
func (c *Client) EnqueueEvent(ctx context.Context, e EventNew, p ...EnqueueEventParams) (EventEnqueued, error) {
	return post[EventEnqueued](ctx, c, e, p, eventsPath)
}

// ReplayEvent replays a failed or skipped event.
func (c *Client) ReplayEvent(ctx context.Context, id string, a ReplayAction, p ...ReplayEventParams) (EventDetail, error) {
	return post[EventDetail](ctx, c, a, p, eventsPath, id, "replay")
}

// SkipEvent skips an event; a handled one cannot be skipped.
func (c *Client) SkipEvent(ctx context.Context, id string, a Action, p ...SkipEventParams) (EventDetail, error) {
	return post[EventDetail](ctx, c, a, p, eventsPath, id, "skip")
}

// CancelRun ends the context of the handler that runs on an event, which then runs again. It waits up to ten seconds for
// the handler to return.
func (c *Client) CancelRun(ctx context.Context, id string, a CancelAction, p ...CancelRunParams) (CancelledRun, error) {
	return post[CancelledRun](ctx, c, a, p, eventsPath, id, "cancel")
}

// CancelRunAndSkip is [Client.CancelRun], but skips the event first.
func (c *Client) CancelRunAndSkip(ctx context.Context, id string, a CancelAction, p ...CancelRunAndSkipParams) (CancelledRun, error) {
	return post[CancelledRun](ctx, c, a, p, eventsPath, id, "cancel-and-skip")
}

// FailEvent marks an event as failed, as if its handler had failed.
func (c *Client) FailEvent(ctx context.Context, id string, a FailAction, p ...FailEventParams) (EventDetail, error) {
	return post[EventDetail](ctx, c, a, p, eventsPath, id, "fail")
}

// DispatchEvent marks an event as handled, for work that was done by other means.
func (c *Client) DispatchEvent(ctx context.Context, id string, a Action, p ...DispatchEventParams) (EventDetail, error) {
	return post[EventDetail](ctx, c, a, p, eventsPath, id, "dispatch")
}

// ReplayEvents starts a job that replays many events, selected by ids or a filter. See [Client.Wait].
func (c *Client) ReplayEvents(ctx context.Context, b EventReplayBatch, p ...ReplayEventsParams) (Job, error) {
	return startBatch(ctx, c, b, b.DryRun, p, eventsPath, "replay-batch")
}

// PreviewReplayEvents counts what [Client.ReplayEvents] would replay, and changes nothing.
func (c *Client) PreviewReplayEvents(ctx context.Context, b EventReplayBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, eventsPath, "replay-batch")
}

// SkipEvents starts a job that skips many events, selected by ids, a filter or a preview. See [Client.Wait].
func (c *Client) SkipEvents(ctx context.Context, b EventBatch, p ...SkipEventsParams) (Job, error) {
	return startBatch(ctx, c, b, b.DryRun, p, eventsPath, "skip-batch")
}

// PreviewSkipEvents counts what [Client.SkipEvents] would skip, and changes nothing.
func (c *Client) PreviewSkipEvents(ctx context.Context, b EventBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, eventsPath, "skip-batch")
}

// FailEvents starts a job that marks many events as failed, selected by ids, a filter or a preview. See [Client.Wait].
func (c *Client) FailEvents(ctx context.Context, b EventFailBatch, p ...FailEventsParams) (Job, error) {
	return startBatch(ctx, c, b, b.DryRun, p, eventsPath, "fail-batch")
}

// PreviewFailEvents counts what [Client.FailEvents] would mark, and changes nothing.
func (c *Client) PreviewFailEvents(ctx context.Context, b EventFailBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, eventsPath, "fail-batch")
}

// DispatchEvents starts a job that marks many events as handled, selected by ids, a filter or a preview. See
// [Client.Wait].
func (c *Client) DispatchEvents(ctx context.Context, b EventBatch, p ...DispatchEventsParams) (Job, error) {
	return startBatch(ctx, c, b, b.DryRun, p, eventsPath, "dispatch-batch")
}

// PreviewDispatchEvents counts what [Client.DispatchEvents] would mark, and changes nothing.
func (c *Client) PreviewDispatchEvents(ctx context.Context, b EventBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, eventsPath, "dispatch-batch")
}

// WaitForEvent waits until an event is handled, exhausted or skipped. After some seconds it returns the state "waiting":
// call it again.
func (c *Client) WaitForEvent(ctx context.Context, id string, p ...WaitForEventParams) (WaitResult, error) {
	return get[WaitResult](ctx, c, p, "events", id, "wait")
}
