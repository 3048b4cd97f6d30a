package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/taps"
	"jetmesh/mesh"
)

// addHandler adds the handler of other under each of its routes. Those of a tap have the tap's own consumer.
func (s *merged) addHandler(other mesh.Subscription, middleware []mesh.Middleware) error {
	b, x := other.Binding, extraOf(other)
	if x.builtIn {
		middleware = nil
	}
	errs := []error{checkOnExhausted(other), s.addBatchSettings(other)}
	for _, r := range routesOf(other) {
		if b.Tap != "" {
			r.Consumer = taps.Consumer(b.Tap, b.Consumer)
			s.Sources[r.Consumer] = b.Consumer
		}
		if _, taken := s.Routes[r]; taken {
			errs = append(errs, check.Errorf("handler", "for %s %s is registered twice", r.Consumer, r.EventType))
		}
		s.Routes[r] = consume.Adapt(chain(middleware, b.Handler), consume.Decoding{Payloads: other.Payloads, Lenient: x.lenient})
		if x.database != nil {
			put(&s.Databases, r, x.database)
		}
		if b.OnExhausted != nil {
			put(&s.OnExhausted, r, consume.Adapt(chain(middleware, lastCall(b.OnExhausted)), consume.Decoding{}))
		}
		if b.Batch {
			put(&s.Batches.Routes, r, true)
		}
	}
	return errors.Join(errs...)
}

// put makes the map at its first entry, since a nil map tells the runner that no handler has the feature.
func put[V any](byRoute *map[consume.Route]V, r consume.Route, v V) {
	if *byRoute == nil {
		*byRoute = map[consume.Route]V{}
	}
	(*byRoute)[r] = v
}

func checkOnExhausted(s mesh.Subscription) error {
	switch x := extraOf(s); {
	case s.Binding.OnExhausted == nil:
	case x.database != nil && !x.exhaustedInTx && s.Binding.Handler != nil:
		return check.Errorf("onExhausted", "of subscriber %s needs a transaction, as its handler has: use outbox.OnExhausted", s.Name)
	case s.Binding.Handler == nil || x.builtIn:
		return check.Errorf("onExhausted", "of subscriber %.80q needs a handler of yours: give it the result of Handle or HandleBatch", s.Name)
	}
	return nil
}

func lastCall(onExhausted func(context.Context, mesh.Delivery[[]byte], error) error) mesh.Handler {
	return func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		call := invoke.LastCallOf(ctx)
		return call.Take(onExhausted(ctx, d, call.Cause))
	}
}

// chain puts all middleware around h, the first outermost.
func chain(all []mesh.Middleware, h mesh.Handler) mesh.Handler {
	if len(all) == 0 {
		return h
	}
	for _, middleware := range slices.Backward(all) {
		inner := h
		h = func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			return middleware(ctx, d, func(ctx context.Context) error { return inner(ctx, d) })
		}
	}
	return func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		consume.CallOf(d.Call).BeforeMiddleware(ctx)
		return h(ctx, d)
	}
}

const (
	defaultBatchSize  = 100
	defaultBatchWait  = 10 * time.Millisecond
	defaultBatchCalls = 4
	maxBatchWait      = 10 * time.Second // well below the time after which a waiting event goes to another process
)

// addBatchSettings adds the settings of a handler of batches.
func (s *merged) addBatchSettings(other mesh.Subscription) error {
	if !other.Binding.Batch {
		if other.BatchSize != 0 || other.BatchWait != 0 {
			return check.Errorf("batchSize", "and batchWait of subscriber %s are for handlers made with HandleBatch", s.Name)
		}
		return nil
	}
	if s.Batches == nil {
		s.Batches = new(consume.Batches)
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
