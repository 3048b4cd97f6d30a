package mesh

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/lineage"
	"jetmesh/internal/obs/advice"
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
func (d BatchDelivery[T]) Fail(err error) {
	if earlier := d.state.seat.Failure(); err == nil && earlier != nil && advice.BatchFailNil.IsNew(d.ctx, d.Subscription) {
		advice.BatchFailNil.Warn(d.state.log).Str("event_id", d.ID).AnErr("removed", earlier).
			Msg("Fail(nil) has removed a failure, so the event counts as handled: call Fail only with an error")
	}
	if err != nil && d.state.seat.HasResult() {
		d.state.log.Error().Str("event_id", d.ID).Err(err).Msg("Fail came after the batch's handler had returned, and does not count: wait for your goroutines")
	}
	d.state.seat.Fail(err)
}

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
	s.takesBatch = true
	return s
}

// gathering returns a handler of single events that passes them to fn together. It returns nil for a nil fn.
func gathering[T any](fn func(context.Context, Batch[T]) error) func(context.Context, Delivery[T]) error {
	if fn == nil {
		return nil
	}
	handle := func(ctx context.Context, seats []*gather.Seat) error {
		batch := make(Batch[T], len(seats))
		contexts := make([]context.Context, len(seats))
		for i, seat := range seats {
			batch[i] = *seat.Value.(*BatchDelivery[T])
			contexts[i] = batch[i].ctx
			batch[i].state.seat = seat
			if raw, ok := any(&batch[i].Data).(*[]byte); ok { // a split batch needs the original
				*raw = bytes.Clone(*raw)
			}
		}
		return fn(lineage.HandlingBatch(ctx, contexts), batch)
	}
	return func(ctx context.Context, d Delivery[T]) error {
		// The batch borrows one event's context, which must not have what a middleware has added for that event.
		return gather.Call(cmp.Or(d.state.outer, ctx), &BatchDelivery[T]{Delivery: d, ctx: ctx}, handle)
	}
}

const (
	defaultBatchSize  = 100
	defaultBatchWait  = 10 * time.Millisecond
	defaultBatchCalls = 4
	maxBatchWait      = 10 * time.Second // well below the time after which a waiting event goes to another process
)

// addBatches adds other's batch handlers and their settings to s.
func (s *merged) addBatches(other Subscription) error {
	if !other.takesBatch {
		if other.BatchSize != 0 || other.BatchWait != 0 {
			return check.Errorf("batchSize", "and batchWait of subscriber %s are for handlers made with HandleBatch", s.Name)
		}
		return nil
	}
	if s.Batches == nil {
		s.Batches = &consume.Batches{Routes: map[consume.Route]bool{}}
	}
	for r := range other.routes {
		s.Batches.Routes[r] = true
	}
	var errs []error
	mergeSetting(&errs, s.Name, "batchSize", &s.Batches.Size, other.BatchSize)
	mergeSetting(&errs, s.Name, "batchWait", &s.Batches.Wait, other.BatchWait)
	return errors.Join(errs...)
}

// completeBatches fills in the defaults of batches and checks their bounds. It changes Concurrency from calls to events.
func (s *merged) completeBatches() error {
	b := s.Batches
	if b == nil {
		return nil
	}
	var errs []error
	b.Wait = cmp.Or(b.Wait, defaultBatchWait)
	if b.Wait < 0 || b.Wait > maxBatchWait {
		errs = append(errs, check.Errorf("batchWait", "of subscriber %s must be positive, at most %s, not %s", s.Name, maxBatchWait, b.Wait))
	}
	b.Size = cmp.Or(b.Size, defaultBatchSize)
	if b.Size < 0 || b.Size > maxConcurrency {
		return errors.Join(append(errs, check.Errorf("batchSize", "of subscriber %s must be between 1 and 10,000, not %d", s.Name, b.Size))...)
	}
	if limit := s.Limit.Concurrency; limit > 0 { // a larger batch could never fill
		b.Size = min(b.Size, limit)
	}
	b.Calls = cmp.Or(s.Concurrency, min(defaultBatchCalls, maxConcurrency/b.Size))
	switch {
	case b.Calls < 0 || b.Calls > maxConcurrency: // complete reports it
	case b.Calls*b.Size > maxConcurrency:
		errs = append(errs, check.Errorf("concurrency", "of subscriber %s times its batchSize must be at most 10,000, not %d × %d: lower one of them", s.Name, b.Calls, b.Size))
	default:
		s.Concurrency = b.Calls * b.Size
	}
	return errors.Join(errs...)
}
