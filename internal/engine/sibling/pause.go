package sibling

import "context"

type pausedKey struct{}

// WithPaused gives the contexts of a subscription's handlers the function behind [Paused].
func WithPaused(ctx context.Context, paused func(context.Context) bool) context.Context {
	return context.WithValue(ctx, pausedKey{}, paused)
}

// Paused reports whether the subscription of the handler that got ctx is paused, or may be. A handler of this module that waits before
// it does its work asks after the wait, and postpones its event. The answer may take a request to NATS.
func Paused(ctx context.Context) bool {
	paused, ok := ctx.Value(pausedKey{}).(func(context.Context) bool)
	return ok && paused(ctx)
}
