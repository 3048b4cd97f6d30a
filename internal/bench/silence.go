package bench

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/obs/measure"
	"jetmesh/internal/retry"
)

// measureAfterSilence measures the latency of one event after an idle period, when the commit must wake the relay.
func (b *bench) measureAfterSilence(ctx context.Context, w *stopwatch, i int) error {
	if err := retry.Sleep(ctx, b.Silence); err != nil {
		return err
	}
	if err := b.awaitAsleep(ctx); err != nil {
		return err
	}
	if err := b.writeTimed(ctx, w, i); err != nil {
		return err
	}
	if err := w.awaitHandled(ctx, i); err != nil {
		return err
	}
	b.result.Silence = measure.Milliseconds(w.latency(i))
	b.logf("silence_ms %.3f, after %s", b.result.Silence, b.Silence)
	return nil
}

// awaitAsleep waits until the relay has set relay_asleep, which makes writers notify it.
func (b *bench) awaitAsleep(ctx context.Context) error {
	return await(ctx, "the relay to sleep", 20*time.Millisecond, func() (left int, err error) {
		err = b.pool.QueryRow(ctx, `select 1 - relay_asleep::int from `+b.table("meta")).Scan(&left)
		if err != nil {
			return 0, fmt.Errorf("read table meta: %w", err)
		}
		return left, nil
	})
}
