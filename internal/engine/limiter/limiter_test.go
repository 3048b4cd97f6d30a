package limiter

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"jetmesh/mesh"
)

// One process asks ten times as often as the others.
func TestLimitSpacesStartsAndServesProcessesInTurn(t *testing.T) {
	t.Parallel()
	var state sharedState
	var last time.Time
	served := make([]int, 3)
	for ms := range 10_000 {
		for p := range served {
			if p > 0 && ms%10 != p {
				continue
			}
			n, first, _ := state.reserve(mesh.Limit{Rate: 100}, participant{ID: fmt.Sprint(p), Waiting: 16, Seen: time.UnixMilli(int64(ms))}, time.Minute)
			if n == 0 {
				continue
			}
			if gap := first.Sub(last); gap < 10*time.Millisecond {
				t.Fatalf("two starts are %s apart", gap)
			}
			last = first.Add(time.Duration(n-1) * 10 * time.Millisecond)
			served[p] += n
		}
	}
	if slices.Min(served) < 320 || slices.Max(served) > 350 {
		t.Errorf("starts in 10 s at 100 a second: %v", served)
	}
}

func TestUnusedStartIsRefundedUnlessALaterOneIsReserved(t *testing.T) {
	t.Parallel()
	var state sharedState
	limit, now := mesh.Limit{Rate: 1, Per: time.Hour}, time.Now()
	reserve := func(at time.Time) (int, time.Time) {
		n, first, _ := state.reserve(limit, participant{ID: "a", Waiting: 1, Seen: at}, time.Minute)
		return n, first
	}
	_, first := reserve(now)
	state.refund(limit, first)
	if n, _ := reserve(now.Add(time.Second)); n != 1 {
		t.Error("the refunded start was not given out again")
	}
	state.refund(limit, first)
	if n, _ := reserve(now.Add(2 * time.Second)); n != 0 {
		t.Error("a start was refunded twice")
	}
}

// A process that was taken for dead returns with its handlers, while another has its slots.
func TestSlotsAreNotReusedAboveTheLimitOrWhileOthersWait(t *testing.T) {
	t.Parallel()
	now := time.Now()
	me := participant{ID: "a", Running: 2, Waiting: 3, Seen: now}
	for other, want := range map[participant]bool{
		{Running: 1, Seen: now}:                   true,
		{Running: 2, Seen: now}:                   false,
		{Waiting: 1, Seen: now}:                   false,
		{Waiting: 1, Seen: now.Add(-time.Minute)}: true,
	} {
		state := sharedState{Queue: []participant{me, other}}
		if got := state.uncontested(mesh.Limit{Concurrency: 3}, me); got != want {
			t.Errorf("beside %+v: %t", other, got)
		}
	}
}

func TestRefundOfALateStartResumesTheRate(t *testing.T) {
	t.Parallel()
	l := New(Config{Limit: mesh.Limit{Rate: 1, Per: time.Hour}})
	p, start := &Permit{granted: make(chan struct{})}, time.Now()
	l.waiting = []*Permit{p, {}}
	l.grantLocked(start)
	l.SuspendRate(p)
	l.Use(p)
	l.Refund(p)
	l.Release(p)
	if me, unused := l.demand(); me.Waiting != 1 || !unused.Equal(start) {
		t.Errorf("asks for %d starts and gives back %v, want 1 and %v", me.Waiting, unused, start)
	}
}
