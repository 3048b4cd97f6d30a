package tuning

import "context"

type ignoreRetryForKey struct{}

// IgnoreRetryFor marks the context of a saga relay that a test kit drives. The kit skips the backoff, so RetryFor
// would never end.
func IgnoreRetryFor(ctx context.Context) context.Context {
	return context.WithValue(ctx, ignoreRetryForKey{}, true)
}

// IgnoresRetryFor reports whether ctx comes from [IgnoreRetryFor].
func IgnoresRetryFor(ctx context.Context) bool { return ctx.Value(ignoreRetryForKey{}) != nil }
