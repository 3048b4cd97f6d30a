package bus

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go"
)

// UntilClosed is a context that ends with ctx, or when the connection is closed permanently. The
// function must be called; it returns when nothing runs any more.
func (b *Bus) UntilClosed(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	closed := b.Conn.StatusChanged(nats.CLOSED)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer cancel()
		if b.Conn.IsClosed() {
			return
		}
		select {
		case <-closed:
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel()
		<-done
		b.Conn.RemoveStatusListener(closed)
	}
}

// ClosedError is the result of an operation that ran until ctx ended or the connection was closed.
func (b *Bus) ClosedError(ctx context.Context, operation string) error {
	if b.Conn.IsClosed() && ctx.Err() == nil {
		return fmt.Errorf("mesh: %s: %w", operation, nats.ErrConnectionClosed)
	}
	return nil
}
