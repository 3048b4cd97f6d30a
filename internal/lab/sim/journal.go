package sim

import (
	"fmt"
	"sync"
	"time"
)

// A journal holds what the world's processes have seen and suffered. Any goroutine may add to it.
type journal struct {
	mu         sync.Mutex
	runs       []*run
	offers     map[[2]string]int // by reader and mark: the calls of a handler that had the event
	launches   []serviceStart    // started is zero in these
	starts     []serviceStart
	troubles   []*span
	acted      map[string]bool
	excused    map[[2]string]bool // by rule, and what was checked
	violations []Violation
}

func (j *journal) add(change func(*journal)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change(j)
}

// A run is a handler's work on one event, or one request to a webhook receiver.
type run struct {
	payload
	reader, process string
	settings        settings // of the process
	eventID         string
	told            identity
	attempt, last   int // 0 for a webhook
	offers          int // earlier calls that had the event; one that takes a batch may not have reached it
	sequence        int64
	began, ended    time.Time // ended is zero while it runs, and if its process has died
	succeeded       bool
	again           time.Duration // after a failure: within this the event must run again, or 0 if it need not
	spoiled         time.Time     // when its call ended with a panic or a timeout, which fails a whole batch
	batchEnded      time.Time     // when its batch's call returned, which precedes the commit; zero without a batch
	postponed       bool
}

// A serviceStart is a handler process whose subscriptions have started.
type serviceStart struct {
	settings       settings
	began, started time.Time
	instance       *instance
}

// acted notes that a feature has had an effect in this run.
func (w *world) acted(feature string) {
	w.journal.add(func(j *journal) { j.acted[feature] = true })
}

// checks counts a check of a rule, and reports whether the rule applies. about tells the check from the rule's others,
// since most are made again and again.
func (w *world) checks(rule string, excused bool, about ...any) bool {
	w.journal.add(func(j *journal) { j.excused[[2]string{rule, fmt.Sprintln(about...)}] = excused })
	return !excused
}

// A Tally counts the checks of a rule. An excused one could not have failed.
type Tally struct{ Checks, Excused int }

func (j *journal) tallies() map[string]Tally {
	tallies := map[string]Tally{}
	for check, excused := range j.excused {
		t := tallies[check[0]]
		t.Checks++
		if excused {
			t.Excused++
		}
		tallies[check[0]] = t
	}
	return tallies
}
