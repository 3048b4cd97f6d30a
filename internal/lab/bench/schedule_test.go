package bench

import (
	"math"
	"testing"
	"time"
)

func TestScheduleDividesTime(t *testing.T) {
	for _, c := range []struct {
		rate, batch, total int // for a warm-up of half a second and three parts of a second
	}{
		{1, 1, 1 + 4}, {100, 1, 1 + 350}, {200, 1, 1 + 700}, {201, 2, 1 + 704}, {6000, 30, 1 + 21_000}, {100_000, 500, 1 + 350_000},
	} {
		s := newSchedule(c.rate, time.Second/2, time.Second, 3)
		if s.batch != c.batch || s.total() != c.total {
			t.Errorf("rate %d: %d events in a transaction, %d in all; want %d, %d", c.rate, s.batch, s.total(), c.batch, c.total)
		}
		for i := range 4 {
			at := s.start(i)
			first := s.firstDueAt(at)
			if s.due(first) < at || first > 0 && s.due(first-1) >= at {
				t.Errorf("rate %d: part %d begins at %s with a transaction due at %s", c.rate, i, at, s.due(first))
			}
		}
		if from, _ := s.events(1); from != 1+s.batch*s.firstDueAt(1500*time.Millisecond) {
			t.Errorf("rate %d: part 1 begins with event %d", c.rate, from)
		}
		if _, to := s.events(2); to != s.total() {
			t.Errorf("rate %d: the last part ends before event %d of %d", c.rate, to, s.total())
		}
	}
}

func TestLossIsThatOfEachRound(t *testing.T) {
	w := writers{rates: map[wakeUp][]float64{wakeNever: {100, 200, 400, 100}, wakeMesh: {90, 190, 400, 80}}}
	want := []float64{10, 5, 0, 20}
	for i, loss := range w.losses(wakeNever, wakeMesh) {
		if math.Abs(loss-want[i]) > 1e-9 {
			t.Errorf("round %d: %g %%, want %g", i, loss, want[i])
		}
	}
	if got := spread(want); got != 7.5 {
		t.Errorf("spread %g", got)
	}
}
