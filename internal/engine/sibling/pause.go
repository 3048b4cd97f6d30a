package sibling

import "context"

type pausedKey struct{}

// WithPaused returns a handler context in which [Paused] calls paused.
func WithPaused(ctx context.Context, paused func(context.Context) bool) context.Context {
	return context.WithValue(ctx, pausedKey{}, paused)
}

// Paused reports whether the subscription of the handler that received ctx is paused, or may be. A built-in handler
// that waits before its work calls Paused after the wait, and postpones its event if so. The call may make a request to
// NATS.
func Paused(ctx context.Context) bool {
	paused, ok := ctx.Value(pausedKey{}).(func(context.Context) bool)
	return ok && paused(ctx)
}
