package natsconn

import (
	"context"

	"github.com/nats-io/nats.go"
)

// UntilClosed returns a context that ends with ctx, or when nc is closed permanently. Call stop when done; it waits for
// the watching goroutine.
func UntilClosed(ctx context.Context, nc *nats.Conn) (open context.Context, stop func()) {
	open, cancel := context.WithCancel(ctx)
	closed := nc.StatusChanged(nats.CLOSED)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer cancel()
		if nc.IsClosed() {
			return
		}
		select {
		case <-closed:
		case <-open.Done():
		}
	}()
	return open, func() {
		cancel()
		<-done
		nc.RemoveStatusListener(closed)
	}
}
