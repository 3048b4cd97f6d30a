package client

import (
	"context"
	"iter"
)

const events = "events"

// ListEvents returns a page of events, the newest first, without payloads.
func (c *Client) ListEvents(ctx context.Context, p ...ListEventsParams) (EventPage, error) {
	return get[EventPage](ctx, c, p, events)
}

// Events goes through all pages of [Client.ListEvents]. Limit is the size of a page.
func (c *Client) Events(ctx context.Context, p ...ListEventsParams) iter.Seq2[Event, error] {
	return pages[Event](ctx, c, p, events)
}

// GetEvent returns an event whole, with its attempts and failures.
func (c *Client) GetEvent(ctx context.Context, id string) (EventDetail, error) {
	return get[EventDetail](ctx, c, nil, events, id)
}

// SummarizeEvents counts failed and skipped events in groups.
func (c *Client) SummarizeEvents(ctx context.Context, p ...SummarizeEventsParams) (EventSummary, error) {
	return get[EventSummary](ctx, c, p, events, "failure-summary")
}

// ListFailureGroups returns failures grouped by cause, including taps' failures and events waiting for disabled webhook endpoints.
func (c *Client) ListFailureGroups(ctx context.Context, p ...ListFailureGroupsParams) (FailureGroupList, error) {
	return get[FailureGroupList](ctx, c, p, "failure-groups")
}

// EnqueueEvent writes a new event. If one with its idempotency key exists, that one is returned and nothing is written.
func (c *Client) EnqueueEvent(ctx context.Context, e EventNew, p ...EnqueueEventParams) (EventEnqueued, error) {
	return post[EventEnqueued](ctx, c, e, p, events)
}

// ReplayEvent replays a failed or skipped event.
func (c *Client) ReplayEvent(ctx context.Context, id string, a ReplayAction, p ...ReplayEventParams) (EventDetail, error) {
	return post[EventDetail](ctx, c, a, p, events, id, "replay")
}

// SkipEvent skips an event; a dispatched one cannot be skipped.
func (c *Client) SkipEvent(ctx context.Context, id string, a Action, p ...SkipEventParams) (EventDetail, error) {
	return post[EventDetail](ctx, c, a, p, events, id, "skip")
}

// FailEvent marks an event failed, which counts like a failure of its handler.
func (c *Client) FailEvent(ctx context.Context, id string, a FailAction, p ...FailEventParams) (EventDetail, error) {
	return post[EventDetail](ctx, c, a, p, events, id, "fail")
}

// DispatchEvent marks an event dispatched: its work was done by other means.
func (c *Client) DispatchEvent(ctx context.Context, id string, a Action, p ...DispatchEventParams) (EventDetail, error) {
	return post[EventDetail](ctx, c, a, p, events, id, "dispatch")
}

// ReplayEvents starts a job that replays many events, by ids or by a filter. See [Client.Wait].
func (c *Client) ReplayEvents(ctx context.Context, b EventReplayBatch, p ...ReplayEventsParams) (Job, error) {
	return batch(ctx, c, b, b.DryRun, p, events, "replay-batch")
}

// PreviewReplayEvents counts what [Client.ReplayEvents] would replay, and changes nothing.
func (c *Client) PreviewReplayEvents(ctx context.Context, b EventReplayBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, events, "replay-batch")
}

// SkipEvents starts a job that skips many events, by ids, by a filter or by a preview. See [Client.Wait].
func (c *Client) SkipEvents(ctx context.Context, b EventBatch, p ...SkipEventsParams) (Job, error) {
	return batch(ctx, c, b, b.DryRun, p, events, "skip-batch")
}

// PreviewSkipEvents counts what [Client.SkipEvents] would skip, and changes nothing.
func (c *Client) PreviewSkipEvents(ctx context.Context, b EventBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, events, "skip-batch")
}

// FailEvents starts a job that marks failed many events, by ids, by a filter or by a preview. See [Client.Wait].
func (c *Client) FailEvents(ctx context.Context, b EventFailBatch, p ...FailEventsParams) (Job, error) {
	return batch(ctx, c, b, b.DryRun, p, events, "fail-batch")
}

// PreviewFailEvents counts what [Client.FailEvents] would mark, and changes nothing.
func (c *Client) PreviewFailEvents(ctx context.Context, b EventFailBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, events, "fail-batch")
}

// DispatchEvents starts a job that marks dispatched many events, by ids, by a filter or by a preview. See [Client.Wait].
func (c *Client) DispatchEvents(ctx context.Context, b EventBatch, p ...DispatchEventsParams) (Job, error) {
	return batch(ctx, c, b, b.DryRun, p, events, "dispatch-batch")
}

// PreviewDispatchEvents counts what [Client.DispatchEvents] would mark, and changes nothing.
func (c *Client) PreviewDispatchEvents(ctx context.Context, b EventBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, events, "dispatch-batch")
}
