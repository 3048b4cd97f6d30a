package retry

import (
	"context"
	"time"
)

// A Backoff doubles the pause between attempts, up to a limit. The loop decides when to stop, because some
// need a last attempt after their context has ended:
//
//	for b := retry.Start(50*time.Millisecond, 2*time.Second); ctx.Err() == nil; b.Wait(ctx) {
//		if try() == nil {
//			break
//		}
//	}
type Backoff struct {
	// Pause is the length of the next Wait. The loop may change it. After a pause of 0 the backoff starts over.
	Pause time.Duration

	first, limit time.Duration
	began        time.Time // start of the current attempt
}

// Start returns the backoff for a first attempt.
func Start(first, limit time.Duration) Backoff {
	return Backoff{Pause: first, first: first, limit: limit}
}

// Wait sleeps for Pause, or until ctx ends, and doubles Pause.
func (b *Backoff) Wait(ctx context.Context) {
	if b.Pause > 0 {
		_ = Sleep(ctx, b.Pause) // the loop checks ctx
	}
	b.Pause = Next(b.Pause, b.first, b.limit)
	b.began = time.Now()
}

// ResetAfter resets the pause to its first value if the current attempt ran for longer than healthy, because its
// failure is then unrelated to earlier ones.
func (b *Backoff) ResetAfter(healthy time.Duration) {
	if time.Since(b.began) > healthy {
		b.Pause = b.first
	}
}

// Delay returns the pause before retry n, counted from 1. It starts at first and doubles up to limit.
func Delay(n int, first, limit time.Duration) time.Duration {
	// Compare with the limit shifted right, because shifting first left may overflow.
	if shift := max(n-1, 0); first <= limit>>shift {
		return first << shift
	}
	return limit
}

// Next doubles a pause, and keeps the result between first and limit.
func Next(pause, first, limit time.Duration) time.Duration { return min(max(2*pause, first), limit) }

// Sleep waits for d. If ctx ends first, it returns ctx.Err().
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// Every runs the body of a range loop after each interval, until ctx ends. A slow body misses ticks.
func Every(ctx context.Context, interval time.Duration) func(func() bool) {
	return ticks(ctx, interval, false)
}

// NowAndEvery is like [Every], but also runs the body once immediately.
func NowAndEvery(ctx context.Context, interval time.Duration) func(func() bool) {
	return ticks(ctx, interval, true)
}

func ticks(ctx context.Context, interval time.Duration, now bool) func(func() bool) {
	return func(body func() bool) {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for more := !now || body(); more; more = body() {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
		}
	}
}
