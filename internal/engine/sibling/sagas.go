package sibling

import "context"

// SagaRetryingSQL is true for a row of the table saga whose relay retries it because of RetryFor. It searches the text,
// because the JSON operators fail on a stored \u0000.
const SagaRetryingSQL = `outcome = 'aborting' and result::text like '%"retrying":true%'`

type ignoreRetryForKey struct{}

// IgnoreRetryFor marks the context of a saga relay that a test kit drives. The kit skips the backoff, so RetryFor
// would never end.
func IgnoreRetryFor(ctx context.Context) context.Context {
	return context.WithValue(ctx, ignoreRetryForKey{}, true)
}

// IgnoresRetryFor reports whether ctx comes from [IgnoreRetryFor].
func IgnoresRetryFor(ctx context.Context) bool { return ctx.Value(ignoreRetryForKey{}) != nil }
