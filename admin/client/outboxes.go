package client

import "context"

// AllOutboxes, in place of an outbox's name, makes a search, trace, overview, list of relays or doctor's report cover
// the whole mesh.
const AllOutboxes = "*"

type outboxKey struct{}

// WithOutbox returns a context that makes calls run in the outbox with a name or id, in place of Config.Outbox. The
// empty name means the admin server's own outbox.
func WithOutbox(ctx context.Context, outbox string) context.Context {
	return context.WithValue(ctx, outboxKey{}, outbox)
}

// outboxOf returns the outbox that a call runs in.
func (c *Client) outboxOf(ctx context.Context) string {
	if outbox, ok := ctx.Value(outboxKey{}).(string); ok {
		return outbox
	}
	return c.outbox
}

// ListOutboxes returns the outboxes of the mesh, with the state of their admin servers and relays.
func (c *Client) ListOutboxes(ctx context.Context) (OutboxList, error) {
	return get[OutboxList](ctx, c, nil, "outboxes")
}
