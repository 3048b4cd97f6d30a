package relay

import (
	"fmt"
	"math"
	"slices"
	"time"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/obs/measure"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
)

// checkOutcome returns an error if an outcome's id or numbers do not fit their columns.
func checkOutcome(o *wire.Outcome) error {
	outside := func(n int) bool { return n < 0 || n > math.MaxInt32 }
	for _, n := range [...]int{o.Generation, o.Attempt, o.RetryCount} {
		if outside(n) {
			return fmt.Errorf("number %d is out of range", n)
		}
	}
	for i := range o.Earlier {
		if a := &o.Earlier[i]; outside(a.Generation) || outside(a.Number) {
			return fmt.Errorf("number of an earlier attempt, %d in generation %d, is out of range", a.Number, a.Generation)
		}
	}
	if w := o.Working; w != nil && (outside(w.Generation) || outside(w.Attempt)) {
		return fmt.Errorf("a number of the report %+v is out of range", *w)
	}
	if o.StreamSeq > math.MaxInt64 {
		return fmt.Errorf("stream sequence %d is out of range", o.StreamSeq)
	}
	return store.CheckUUID("id", o.EventID)
}

// settleColumns are the arguments of settleRows.
type settleColumns struct {
	ids                   []string
	generations, attempts []int
	retryCounts           []int
	retryIn               []*float64
	codes, messages       []*string // error code and message of each outcome; nil for a success
	instances             []string  // distinct instance names
	instance              []int     // 1-based index into instances
	started               []time.Time
	durations             []float64
	streamSeqs            []int64
	published             []time.Time
	postponed             []bool
	waits                 []string
}

func newSettleColumns(capacity int) settleColumns {
	return settleColumns{
		ids: make([]string, 0, capacity), generations: make([]int, 0, capacity), attempts: make([]int, 0, capacity),
		retryCounts: make([]int, 0, capacity), retryIn: make([]*float64, 0, capacity), codes: make([]*string, 0, capacity), messages: make([]*string, 0, capacity),
		instance: make([]int, 0, capacity), started: make([]time.Time, 0, capacity), durations: make([]float64, 0, capacity),
		streamSeqs: make([]int64, 0, capacity), published: make([]time.Time, 0, capacity), postponed: make([]bool, 0, capacity),
		waits: make([]string, 0, capacity),
	}
}

func (c *settleColumns) add(o *wire.Outcome, instance string) int {
	at := len(c.ids)
	c.ids = append(c.ids, "")
	c.generations = append(c.generations, 0)
	c.attempts = append(c.attempts, 0)
	c.retryCounts = append(c.retryCounts, 0)
	c.retryIn = append(c.retryIn, nil)
	c.codes = append(c.codes, nil)
	c.messages = append(c.messages, nil)
	c.instance = append(c.instance, 0)
	c.started = append(c.started, time.Time{})
	c.durations = append(c.durations, 0)
	c.streamSeqs = append(c.streamSeqs, 0)
	c.published = append(c.published, time.Time{})
	c.postponed = append(c.postponed, false)
	c.waits = append(c.waits, "")
	c.set(at, o, instance)
	return at
}

func (c *settleColumns) set(at int, o *wire.Outcome, instance string) {
	c.ids[at] = o.EventID
	c.generations[at] = o.Generation
	c.attempts[at] = o.Attempt
	c.retryIn[at] = nil
	c.codes[at] = nil
	c.messages[at] = nil
	if !o.Succeeded() {
		code, message := errortext.Storable(o.Code), errortext.Storable(o.Message)
		c.codes[at] = &code
		c.messages[at] = &message
		if !o.Exhausted {
			ms := measure.Milliseconds(o.RetryIn)
			c.retryIn[at] = &ms
		}
	}
	c.retryCounts[at] = o.RetryCount
	known := slices.Index(c.instances, instance)
	if known < 0 {
		known = len(c.instances)
		c.instances = append(c.instances, instance)
	}
	c.instance[at] = known + 1
	c.started[at] = o.StartedAt
	c.durations[at] = measure.Milliseconds(o.Duration)
	c.streamSeqs[at] = int64(o.StreamSeq)
	c.published[at] = o.PublishedAt
	c.postponed[at] = o.Postponed
	c.waits[at] = errortext.Storable(string(o.Wait))
}

// supersededBy reports whether o supersedes the outcome at index at.
func (c *settleColumns) supersededBy(at int, o *wire.Outcome) bool {
	if c.generations[at] != o.Generation {
		return c.generations[at] < o.Generation
	}
	if o.Succeeded() != c.succeeded(at) {
		return o.Succeeded()
	}
	if o.Exhausted != c.exhausted(at) {
		return o.Exhausted
	}
	return c.attempts[at] < o.Attempt
}

func (c *settleColumns) succeeded(at int) bool { return c.codes[at] == nil }

func (c *settleColumns) exhausted(at int) bool { return !c.succeeded(at) && c.retryIn[at] == nil }

// args returns the arguments of settleRows. It omits columns that hold only null or 0, because unnest pads short arrays
// with null.
func (c *settleColumns) args() []any {
	generations, retryCounts := c.generations, c.retryCounts
	retryIn, codes, messages, waits := c.retryIn, c.codes, c.messages, c.waits
	if !slices.ContainsFunc(codes, func(code *string) bool { return code != nil }) {
		retryIn = nil
		codes = nil
		messages = nil
		waits = nil
	}
	positive := func(n int) bool { return n > 0 }
	if !slices.ContainsFunc(generations, positive) {
		generations = nil
	}
	if !slices.ContainsFunc(retryCounts, positive) {
		retryCounts = nil
	}
	postponed := c.postponed
	if !slices.Contains(postponed, true) {
		postponed = nil
	}
	return []any{store.UUIDs(c.ids), generations, c.attempts, retryCounts, retryIn, codes, messages, c.instance, c.started, c.durations, c.streamSeqs, c.published, c.instances, postponed, waits}
}

// allFirstSuccesses reports whether every event succeeded at its first attempt.
func (c *settleColumns) allFirstSuccesses() bool {
	for i := range c.ids {
		if !c.succeeded(i) || c.attempts[i] != 1 || c.generations[i] != 0 || c.retryCounts[i] != 0 || c.postponed[i] {
			return false
		}
	}
	return len(c.ids) > 0
}

// firstSuccessArgs returns the arguments of settleFirstSuccesses.
func (c *settleColumns) firstSuccessArgs(seqs []int64) []any {
	instance := c.instance
	if len(c.instances) == 1 {
		instance = nil
	}
	return []any{seqs, store.UUIDs(c.ids), c.started, c.durations, c.streamSeqs, c.published, instance, c.instances}
}

// lateArgs returns the arguments of logLateSuccesses.
func (c *settleColumns) lateArgs() []any {
	return []any{store.UUIDs(c.ids), c.generations, c.attempts, c.codes, c.instance, c.started, c.durations, c.instances}
}

// attemptColumns are the arguments of logAttempts: failures, and successes whose handler called mesh.Delivery.Note.
type attemptColumns struct {
	ids                   []string
	generations, attempts []int
	instances             []string
	started               []time.Time
	durations             []float64
	codes, messages       []string
}

func (c *attemptColumns) add(o *wire.Outcome, instance string) {
	c.ids = append(c.ids, o.EventID)
	c.generations = append(c.generations, o.Generation)
	c.attempts = append(c.attempts, o.Attempt)
	c.instances = append(c.instances, instance)
	c.started = append(c.started, o.StartedAt)
	c.durations = append(c.durations, measure.Milliseconds(o.Duration))
	c.codes = append(c.codes, errortext.Storable(o.Code))
	c.messages = append(c.messages, errortext.Storable(o.Message))
}

// addEarlier adds an earlier failed attempt that an outcome carries.
func (c *attemptColumns) addEarlier(eventID string, a *mesh.Attempt) {
	c.add(&wire.Outcome{
		EventID: eventID, Generation: a.Generation, Attempt: a.Number, Code: a.ErrorCode, Message: a.ErrorMessage,
		StartedAt: a.StartedAt, Duration: a.Duration,
	}, errortext.Storable(a.Instance))
}

func (c *attemptColumns) args() []any {
	return []any{store.UUIDs(c.ids), c.generations, c.attempts, c.instances, c.started, c.durations, c.codes, c.messages}
}
