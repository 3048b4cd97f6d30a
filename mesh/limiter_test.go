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
