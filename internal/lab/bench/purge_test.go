package bench

import (
	"testing"
	"time"
)

func TestRateHoldsOnlyWithSteadySizesAndNoBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		change       func(s *PurgeSample) // of each sample of a run that held
		steady, held bool
	}{
		"nothing grows":     {func(*PurgeSample) {}, true, true},
		"rows grow":         {func(s *PurgeSample) { s.Rows = s.Seconds }, false, false},
		"the inbox grows":   {func(s *PurgeSample) { s.Inbox = s.Seconds }, false, false},
		"the log grows":     {func(s *PurgeSample) { s.Log = s.Seconds }, false, false},
		"nothing is purged": {func(s *PurgeSample) { s.Oldest = s.Seconds }, false, false},
		"too short":         {func(s *PurgeSample) { s.Seconds /= 2 }, false, false},
		"a backlog stays":   {func(s *PurgeSample) { s.Backlog = 30 }, true, false},
	} {
		r := purgeRun{PurgeResult: PurgeResult{Rate: 10}}
		for seconds := 10.0; seconds <= 200; seconds += 10 {
			s := PurgeSample{Seconds: seconds, Backlog: 5, Rows: 100, Inbox: 10, Oldest: 70}
			c.change(&s)
			r.samples = append(r.samples, s)
		}
		r.Steady = stoppedGrowing(r.samples)
		s := newSchedule(r.Rate, 0, 10*time.Second, len(r.samples))
		r.sumUp(newStopwatch(s.total()), s)
		if r.Steady != c.steady || r.Held != c.held {
			t.Errorf("%s: steady %t and held %t, want %t and %t", name, r.Steady, r.Held, c.steady, c.held)
		}
	}
}
