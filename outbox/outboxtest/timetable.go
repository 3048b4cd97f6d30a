package outboxtest

import (
	"cmp"
	"slices"
	"time"
)

const (
	// simultaneous is the span within which events share a step of Advance, as those that one loop has written.
	simultaneous = 100 * time.Millisecond
	// maxSteps bounds the steps in one call of Advance for each kind of timer that may come again and again.
	maxSteps = 100
)

// A timer is a scheduled event, or the next occurrence of a schedule.
type timer struct {
	id        string
	kind      string // the event's type, or the schedule's name
	recurring bool
	at        time.Time
	wait      time.Duration // until at

	onTheWay bool          // it was set during this call of Advance, which moves it only if it would be overtaken
	lag      time.Duration // how much time has passed without moving it
}

// turn is the wait that would be left if the clock had moved. It is negative if the timer would have run out already.
func (t timer) turn() time.Duration { return t.wait - t.lag }

// A timetable plans the steps of Advance.
type timetable struct {
	timers []timer
	late   time.Duration  // how long after their turn the latest step's events came; what they schedule lags as much
	steps  map[string]int // by kind, in this call
}

// moves say by how many microseconds the timers with these ids and times come closer.
type moves struct {
	ids    []string
	times  []time.Time
	micros []int64
}

// begin starts a call of Advance.
func (tt *timetable) begin(current []timer) {
	tt.late = 0
	tt.steps = map[string]int{}
	tt.update(current)
	for i := range tt.timers {
		tt.timers[i].onTheWay = false
	}
}

// update replaces the timers, and keeps what it knows of those that nobody has set anew.
func (tt *timetable) update(current []timer) {
	known := map[string]timer{}
	for _, t := range tt.timers {
		known[t.id] = t
	}
	for i, t := range current {
		old, found := known[t.id]
		if !found || !t.recurring && !t.at.Equal(old.at) {
			old = timer{onTheWay: true, lag: tt.late}
		}
		current[i].onTheWay = old.onTheWay
		current[i].lag = old.lag
	}
	tt.timers = current
}

// step lets the time pass until the next turn, but no more than left.
func (tt *timetable) step(left time.Duration) (m moves, passed time.Duration) {
	// An event that is due and still scheduled has a taken key, and never comes.
	waiting := slices.DeleteFunc(slices.Clone(tt.timers), func(t timer) bool { return t.wait <= 0 && !t.recurring })
	if !slices.ContainsFunc(waiting, func(t timer) bool { return !t.onTheWay && t.wait <= left }) {
		return tt.pass(left), left
	}
	slices.SortFunc(waiting, func(a, b timer) int { return cmp.Compare(a.turn(), b.turn()) })
	first := waiting[0]
	stop := min(first.turn(), left-simultaneous) + simultaneous
	if first.recurring || first.onTheWay {
		tt.steps[first.kind]++
	}
	if tt.tooFrequent(first) {
		next := left
		if i := slices.IndexFunc(waiting, func(t timer) bool { return !tt.tooFrequent(t) }); i >= 0 {
			next = min(waiting[i].turn()-simultaneous, left)
		}
		stop = max(stop, next)
	}
	passed = max(stop, 0)
	tt.late = passed - stop
	for i, t := range tt.timers {
		if t.turn() <= stop {
			tt.timers[i].move(&m, t.lag+stop, passed)
		} else {
			tt.timers[i].pass(&m, passed)
		}
	}
	return m, passed
}

func (tt *timetable) tooFrequent(t timer) bool {
	return (t.recurring || t.onTheWay) && tt.steps[t.kind] > maxSteps
}

// pass lets d pass in one step.
func (tt *timetable) pass(d time.Duration) (m moves) {
	for i := range tt.timers {
		tt.timers[i].pass(&m, d)
	}
	return m
}

func (t *timer) pass(m *moves, d time.Duration) {
	if t.onTheWay {
		t.lag += d
	} else {
		t.move(m, d, d)
	}
}

// move brings the timer closer by one span, while another has passed.
func (t *timer) move(m *moves, by, passed time.Duration) {
	m.ids = append(m.ids, t.id)
	m.times = append(m.times, t.at)
	m.micros = append(m.micros, by.Microseconds())
	t.at = t.at.Add(-by.Truncate(time.Microsecond))
	t.lag += passed - by
}
