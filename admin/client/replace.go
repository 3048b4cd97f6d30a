package client

import "context"

// ReplaceEvent skips a failed or skipped event and writes an edited copy in its place, which it returns.
func (c *Client) ReplaceEvent(ctx context.Context, id string, e EventEdit, p ...ReplaceEventParams) (EventDetail, error) {
	return post[EventDetail](ctx, c, e, p, eventsPath, id, "replace")
}
