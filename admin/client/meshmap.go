package client

import "context"

// GetMap returns which service writes or publishes which event type, and which handles it, over all outboxes.
func (c *Client) GetMap(ctx context.Context, p ...GetMapParams) (MeshMap, error) {
	return get[MeshMap](ctx, c, p, "map")
}

// GetTraffic returns the event types that one outbox keeps, with their rates.
func (c *Client) GetTraffic(ctx context.Context) (Traffic, error) {
	return get[Traffic](ctx, c, nil, "traffic")
}
