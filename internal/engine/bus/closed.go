package bus

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/jsx/natsconn"
)

// UntilClosed is a context that ends with ctx, or when the connection is closed permanently. The
// function must be called; it returns when nothing runs any more.
func (b *Bus) UntilClosed(ctx context.Context) (context.Context, func()) {
	return natsconn.UntilClosed(ctx, b.Conn)
}

// ClosedError is the result of an operation that ran until ctx ended or the connection was closed.
func (b *Bus) ClosedError(ctx context.Context, operation string) error {
	if b.Conn.IsClosed() && ctx.Err() == nil {
		return fmt.Errorf("mesh: %s: %w", operation, nats.ErrConnectionClosed)
	}
	return nil
}
