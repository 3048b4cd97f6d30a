package mesh

import (
	"testing"
	"time"
)

// A process takes beforehand what its handlers get through in a moment, and nothing that others could begin now.
func TestFastHandlersAreGivenMoreAtOnce(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	r := &runner{sub: &Subscription{Concurrency: 100}, freed: make(chan struct{}, 1)}
	for _, c := range []struct {
		handled    int
		took       time.Duration
		room, ask  int
		handlesNow int
	}{
		{0, 0, 200, 50, 0},                    // the first request
		{5_000, time.Second, 600, 150, 0},     // 500 in prefetchTime
		{1_000_000, time.Second, 900, 225, 0}, // bounded
		{5_000, time.Second, 500, 150, 100},   // what runs takes room
		{500, time.Second, 200, 50, 0},        // no more than as many again
		{1, time.Hour, 200, 50, 0},            // it waited for events
		{1, 0, 200, 50, 0},                    // in no time: says nothing
	} {
		now = now.Add(c.took)
		r.prefetch.handled, r.busy = c.handled, c.handlesNow
		r.prefetch.ask(r.sub.Concurrency, now)
		if room, least := r.prefetchLocked(), r.leastPrefetchLocked(); room != c.room || least != c.ask {
			t.Errorf("%d handled in %s: room for %d, asked for from %d on", c.handled, c.took, room, least)
		}
	}
}

// Handlers that were fast and have become slow are given no more than slow ones.
func TestSlowHandlersAreGivenNoMoreThanTheyNeed(t *testing.T) {
	r := &runner{sub: &Subscription{Concurrency: 100}, freed: make(chan struct{}, 1)}
	r.prefetch = prefetch{handled: 1, asked: time.Now().Add(-time.Hour), more: 700}
	if room := r.awaitPrefetch(t.Context()); room != 200 {
		t.Errorf("%d messages are asked for, want 200", room)
	}
}
