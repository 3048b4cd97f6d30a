package saga

import (
	"context"
	"errors"
	"sync"
	"time"
)

// keepLease renews a saga's lease in the background until stop is called; stop waits for the goroutine. If another
// process takes the saga over, the returned context is cancelled with cause ErrFenced. The cancellation only saves
// work: safety comes from the epoch check in every write.
func keepLease(ctx context.Context, log sagaLog, ref sagaRef, lease time.Duration) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if _, alone := log.(*memoryLog); alone {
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
