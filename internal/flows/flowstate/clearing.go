package flowstate

import "context"

type clearingKey struct{}

// ClearingAway marks the context of skips that belong to an erasure, a rebuild or the giving up of a consumer. Flows are
// not told of those, because each report would be a new event to clear away.
func ClearingAway(ctx context.Context) context.Context {
	return context.WithValue(ctx, clearingKey{}, true)
}

// IsClearingAway reports whether ctx comes from [ClearingAway].
func IsClearingAway(ctx context.Context) bool { return ctx.Value(clearingKey{}) != nil }
