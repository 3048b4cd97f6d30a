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
	// maxChainSteps is the bound for events that handlers schedule during the call. In a group, each would come too late
	// to schedule the next.
	maxChainSteps = 1000
)

// A timer is a scheduled event, or the next occurrence of a schedule.
type timer struct {
	id   string // the event's id; "" for a schedule
	kind string // the event's type, or the schedule's name
	wait time.Duration

	endsUndo bool // it is the deadline of a flow's undo
}

// A timetable plans the steps of one call of Advance.
type timetable struct {
	total   time.Duration
	initial map[string]bool // the ids of the events that were scheduled before the call
	steps   map[string]int  // by the kind of timer that ended them
	grouped map[string]bool // the kinds that have run out of steps
	spared  []string        // the ids of the undos' deadlines that the call has set, and would pass
}

func newTimetable(timers []timer, total time.Duration) *timetable {
	tt := &timetable{total: total, initial: map[string]bool{}, steps: map[string]int{}, grouped: map[string]bool{}}
	for _, t := range timers {
		tt.initial[t.id] = true
	}
	return tt
}

// stopsAt reports whether a timer gets a step of its own. A chain goes beyond maxSteps only at a pace that reaches the end.
func (tt *timetable) stopsAt(t timer, left time.Duration) bool {
	steps := tt.steps[t.kind]
	chained := t.id != "" && !tt.initial[t.id]
	passed := float64(tt.total-left) / float64(tt.total)
	return steps <= maxSteps || chained && float64(steps) <= passed*maxChainSteps
}

// spareUndos takes out the deadlines of the undos that the test has had no chance to answer.
func (tt *timetable) spareUndos(timers []timer) (others []timer) {
	for _, t := range timers {
		switch {
		case !t.endsUndo || tt.initial[t.id]:
			others = append(others, t)
		case !slices.Contains(tt.spared, t.id):
			tt.spared = append(tt.spared, t.id)
		}
	}
	return others
}

// step returns how much time passes until the next stop. The timers are sorted, and run out within left.
func (tt *timetable) step(timers []timer, left time.Duration) time.Duration {
	timers = tt.spareUndos(timers)
	if len(timers) == 0 {
		return left
	}
	first := timers[0]
	tt.steps[first.kind]++
	next := slices.IndexFunc(timers, func(t timer) bool { return tt.stopsAt(t, left) })
	if next != 0 {
		tt.grouped[first.kind] = true
	}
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
