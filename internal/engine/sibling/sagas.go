package sibling

import "context"

// FailingSagaSQL is true for a saga that is retried under RetryFor, and old enough for an alert. It searches the text,
// because the JSON operators fail on a stored \u0000. The redundant first condition selects the index saga_outcome.
const FailingSagaSQL = `outcome <> 'committed' and outcome = 'aborting' and result::text like '%"retrying":true%' and created_at < now() - interval '5 minutes'`

type ignoreRetryForKey struct{}

// IgnoreRetryFor marks the context of a saga relay that a test kit drives. The kit skips the backoff, so RetryFor
// would never end.
func IgnoreRetryFor(ctx context.Context) context.Context {
	return context.WithValue(ctx, ignoreRetryForKey{}, true)
}

// IgnoresRetryFor reports whether ctx comes from [IgnoreRetryFor].
func IgnoresRetryFor(ctx context.Context) bool { return ctx.Value(ignoreRetryForKey{}) != nil }
