package saga

import (
	"context"
	"errors"
	"sync"
	"time"
)

// keep renews a saga's lease until stop is called, which waits. When another process has taken the saga over the context ends,
// with ErrFenced as its cause. That saves time; safety rests on the epoch in each write.
func keep(ctx context.Context, log sagaLog, ref sagaRef, lease time.Duration) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if _, alone := log.(*memory); alone {
		return ctx, func() { cancel(nil) }
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker := time.NewTicker(lease / 3)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			asking, done := context.WithTimeout(ctx, lease/3)
			if err := log.Extend(asking, ref, lease); errors.Is(err, ErrFenced) {
				cancel(err)
			}
			done()
		}
	})
	return ctx, func() { cancel(nil); wg.Wait() }
}
