package consume

import (
	"testing"
	"time"
)

func TestPrefetchFollowsPaceAndDistance(t *testing.T) {
	const near, far = 50 * time.Microsecond, 30 * time.Millisecond
	sub := &Subscription{Concurrency: 16}
	for name, c := range map[string]struct {
		trip, each  time.Duration // each: the handlers' time for a message
		size        int
		least, most int
	}{
		"fast and near":  {near, 10 * time.Microsecond, 2048, 112, 112},
		"fast and far":   {far, time.Microsecond, 2048, 8192, 8192},
		"steady and far": {far, time.Millisecond, 2048, 60, 120},
		"slow and far":   {far, 100 * time.Millisecond, 2048, 0, 0},
		"large and far":  {far, time.Microsecond, 64 << 10, 256, 256},
	} {
		var a prefetch
		now := time.Unix(1_000_000, 0)
		for range 20 {
			a.ask(now)
			a.arrived(c.size, now.Add(c.trip))
			a.handled = 2*sub.Concurrency + a.extra
			now = now.Add(c.trip + time.Duration(a.handled)*c.each)
			a.resize(sub, now)
		}
		if a.extra < c.least || a.extra > c.most {
			t.Errorf("%s: %d more messages, want %d to %d", name, a.extra, c.least, c.most)
		}
	}
}

func TestSlowHandlersThatEndTogetherDoNotLookFast(t *testing.T) {
	now := time.Now()
	a := prefetch{resized: now, handled: 16}
	a.resize(&Subscription{Concurrency: 16}, now.Add(time.Microsecond))
	if a.extra != 0 {
		t.Errorf("%d more messages", a.extra)
	}
}

// Handlers that were fast and have become slow are given no more than slow ones.
func TestSlowHandlersAreGivenNoMoreThanTheyNeed(t *testing.T) {
	r := &runner{sub: &Subscription{Concurrency: 100}, gate: new(pauseGate)}
	r.slots.r = r
	r.slots.freed = make(chan struct{}, 1)
	r.slots.prefetch = prefetch{handled: 1, resized: time.Now().Add(-time.Hour), recent: 800, extra: 700}
	if room := r.slots.awaitPrefetch(t.Context()); room != 200 {
		t.Errorf("%d messages are asked for, want 200", room)
	}
}
