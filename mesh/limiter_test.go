package mesh

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// One process asks ten times as often as the others.
func TestLimitSpacesStartsAndServesProcessesInTurn(t *testing.T) {
	t.Parallel()
	var state limitState
	var last time.Time
	served := make([]int, 3)
	for ms := range 10_000 {
		for p := range served {
			if p > 0 && ms%10 != p {
				continue
			}
			n, first, _ := state.reserve(Limit{Rate: 100}, limitUser{ID: fmt.Sprint(p), Waiting: 16, Seen: time.UnixMilli(int64(ms))}, time.Minute)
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

func TestWaitingSuspectStartsOnlyWhenTheLimitAllows(t *testing.T) {
	t.Parallel()
	first, next := new(delivery), new(delivery)
	r := &runner{m: new(Mesh), suspect: first, suspects: []waitingSuspect{{next, make(chan struct{})}, {new(delivery), make(chan struct{})}}}
	r.sub = &Subscription{Concurrency: 4}
	r.limiter = newLimiter(r)
	if me := r.limiter.demand(); me.Running != 0 || me.Waiting != 0 {
		t.Errorf("suspects that cannot run use the limit: %+v", me)
	}
	r.forget(first)
	if r.suspect != nil {
		t.Fatal("a suspect started without the limiter")
	}
	if me := r.limiter.demand(); me.Waiting != 1 || len(r.limiter.wake) != 1 {
		t.Errorf("the limiter was not asked for one start: %+v", me)
	}
	r.limiter.slots = 1
	if r.startLocked(t.Context()); r.suspect != next || r.busy != 1 {
		t.Error("the next suspect did not take the limiter's slot")
	}
}
