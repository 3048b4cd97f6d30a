package mesh

import (
	"bytes"
	"context"
)

// A Batch is the events of one call of a handler made with [HandleBatch]. It is never empty. Unless the subscription is Unordered, it
// has at most one event of each aggregate.
type Batch[T any] []BatchDelivery[T]

// A BatchDelivery is one event of a [Batch].
type BatchDelivery[T any] struct {
	Delivery[T]

	ctx context.Context
}

// Fail fails this event alone, as if a handler of single events had returned err. [Permanent], [RetryAfter] and
// [Postpone] work as usual. Fail must be called before the handler returns. A later call replaces the error, and nil
// removes it.
func (d BatchDelivery[T]) Fail(err error) { d.Call.Fail(err) }

// Context returns the context of this event, with its trace, its headers, the handler's deadline and whatever a
// [Middleware] has added. An event that is written with this context names d as its cause. The handler's own context
// belongs to no single event, and has neither a cause nor headers.
func (d BatchDelivery[T]) Context() context.Context { return d.ctx }

// HandleBatch is [Handle] for a handler that takes several events at once: up to [Subscription].BatchSize, or those that
// arrive within BatchWait. They are in stream order. If fn returns nil, every event succeeds, except those that fn
// failed with [BatchDelivery.Fail].
//
// If fn returns an error, panics or times out, the batch is split and fn runs again with each half, until the bad event
// is alone. Only that event spends an attempt. So fn may see an event several times within one attempt. An error made
// with [Postpone] postpones the whole batch instead. If fn ignores its context and is abandoned, every event of the batch
// spends an attempt, and is retried alone.
//
// Timeout applies to each call of fn, and Concurrency counts calls. A [Limit] counts events.
func HandleBatch[T any](route Route[T], fn func(context.Context, Batch[T]) error) Subscription {
	s := Handle(route, gathering(fn))
	s.Binding.Batch = true
	return s
}

// gathering returns a handler of single events that passes them to fn together. It returns nil for a nil fn.
func gathering[T any](fn func(context.Context, Batch[T]) error) func(context.Context, Delivery[T]) error {
	if fn == nil {
		return nil
	}
	handle := func(ctx context.Context, members []any) error {
		batch := make(Batch[T], len(members))
		for i, member := range members {
			batch[i] = *member.(*BatchDelivery[T])
			if raw, ok := any(&batch[i].Data).(*[]byte); ok { // a split batch needs the original
				*raw = bytes.Clone(*raw)
			}
		}
		return fn(ctx, batch)
	}
	return func(ctx context.Context, d Delivery[T]) error {
		return d.Call.Join(ctx, &BatchDelivery[T]{Delivery: d, ctx: ctx}, handle)
	}
}
