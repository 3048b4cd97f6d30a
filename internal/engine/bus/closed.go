package bus

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/natsx/natsconn"
)

// UntilClosed returns a context that ends with ctx, or when the connection is closed permanently. Call the returned
// function when done; it waits for the watching goroutine.
func (b *Bus) UntilClosed(ctx context.Context) (context.Context, func()) {
	return natsconn.UntilClosed(ctx, b.Conn)
}

// ClosedError returns an error naming operation if the connection was closed before ctx ended, and nil otherwise.
func (b *Bus) ClosedError(ctx context.Context, operation string) error {
	if b.Conn.IsClosed() && ctx.Err() == nil {
		return fmt.Errorf("mesh: %s: %w", operation, nats.ErrConnectionClosed)
	}
	return nil
}
