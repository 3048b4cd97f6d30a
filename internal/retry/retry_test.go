package retry

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestLoopsKeepTheirScheduleAndEndWithTheContext(t *testing.T) {
	backoff := func(third func(*Backoff)) func(context.Context, func()) {
		return func(ctx context.Context, run func()) {
			n := 0
			for b := Start(time.Second, 4*time.Second); ctx.Err() == nil; b.Wait(ctx) {
				run()
				n++
				if n == 3 {
					third(&b)
				}
				b.ResetAfter(2 * time.Second)
			}
		}
	}
	ticking := func(every func(context.Context, time.Duration) func(func() bool)) func(context.Context, func()) {
		return func(ctx context.Context, run func()) {
			for range every(ctx, 5*time.Second) {
				run()
			}
		}
	}
	for name, c := range map[string]struct {
		loop func(context.Context, func())
		want []int // seconds on the fake clock: each run, then the end
	}{
		"doubles up to the limit":    {backoff(func(*Backoff) {}), []int{0, 1, 3, 7, 11, 12}},
		"no pause starts over":       {backoff(func(b *Backoff) { b.Pause = 0 }), []int{0, 1, 3, 3, 4, 6, 10, 12}},
		"a long attempt starts over": {backoff(func(*Backoff) { time.Sleep(3 * time.Second) }), []int{0, 1, 3, 7, 9, 12}},
		"every":                      {ticking(Every), []int{5, 10, 12}},
		"now and every":              {ticking(NowAndEvery), []int{0, 5, 10, 12}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
			defer cancel()
			var got []int
			began := time.Now()
			note := func() { got = append(got, int(time.Since(began).Seconds())) }
			c.loop(ctx, note)
			note()
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: got %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestDelayDoublesWithoutOverflow(t *testing.T) {
	for n, want := range map[int]time.Duration{0: time.Second, 1: time.Second, 3: 4 * time.Second, 7: time.Minute, 40: time.Minute, 1000: time.Minute} {
		if got := Delay(n, time.Second, time.Minute); got != want {
			t.Errorf("retry %d: got %s, want %s", n, got, want)
		}
	}
}
