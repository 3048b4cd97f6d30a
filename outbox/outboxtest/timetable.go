package outboxtest

import (
	"slices"
	"time"
)

const (
	// simultaneous is the span within which events share a step of Advance, as those that one loop has written.
	simultaneous = 100 * time.Millisecond
	// maxSteps bounds the steps in one call of Advance for each kind of timer, since one may come again and again.
	maxSteps = 100
)

// A timer is a scheduled event, or the next occurrence of a schedule.
type timer struct {
	kind string // the event's type, or the schedule's name
	wait time.Duration
}

// A timetable counts the steps of one call of Advance, by the kind of timer that ended them.
type timetable map[string]int

// step returns how much time passes until the next stop. The timers are sorted, and run out within left.
func (tt timetable) step(timers []timer, left time.Duration) time.Duration {
	if len(timers) == 0 {
		return left
	}
	first := timers[0]
	tt[first.kind]++
	next := slices.IndexFunc(timers, func(t timer) bool { return tt[t.kind] <= maxSteps })
	if next < 0 {
		return left
	}
	// The stop is a timer's own time, so that the events that its handler schedules lose none of the time left.
	var stop time.Duration
	for i, t := range timers {
		if i < next || t.wait-first.wait <= simultaneous {
			stop = max(stop, t.wait)
		}
	}
	if next > 0 { // a schedule has only one timer for all its occurrences up to there
		stop = max(stop, timers[next].wait-simultaneous)
	}
	return stop
}
