package guide

import (
	"context"
	"errors"
	"fmt"

	"jetmesh/mesh"
)

// A Capture sends one error to your tracker.
type Capture func(ctx context.Context, err error, tags map[string]string)

func TrackErrors(capture Capture) mesh.Middleware {
	return func(ctx context.Context, d mesh.Delivery[[]byte], next func(context.Context) error) error {
		report := func(err error) {
			if worthReporting(d, err) {
				capture(ctx, err, map[string]string{
					"subscriber": d.Subscription, "type": d.Type,
					"event_id": d.ID, "trace_id": d.TraceID,
				})
			}
		}
		defer func() {
			if p := recover(); p != nil {
				report(fmt.Errorf("panic: %v", p))
				panic(p) // jetmesh recovers, and retries the event
			}
		}()
		err := next(ctx)
		report(err)
		return err
	}
}

func worthReporting(d mesh.Delivery[[]byte], err error) bool {
	if err == nil || errors.As(err, new(*mesh.PostponedError)) {
		return false
	}
	last := d.Attempt >= d.MaxAttempts || errors.As(err, new(*mesh.PermanentError))
	return d.Attempt == 1 || last
}
