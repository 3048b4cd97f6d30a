package workload

import (
	"errors"
	"fmt"
	"hash/fnv"
	"time"

	"jetmesh/mesh"
)

// The consumers of the drill's events. Each has a subscription of its name.
const (
	Plain   = "drill-plain"   // handlers whose effect is their line in the journal
	Once    = "drill-once"    // handlers whose effect is a row, in outbox.Once's transaction
	Ordered = "drill-ordered" // handlers of a subscription that keeps the order of aggregates

	Limited  = "drill-limited"  // its subscription has a Limit
	Replayed = "drill-replayed" // its events fail until a bulk job replays them
	Late     = "drill-late"     // has only a tap at first; its ordered owner starts halfway through the drill
)

// MaxRunning is the Limit.Concurrency of the subscription of [Limited].
const MaxRunning = 3

// IsOrdered reports whether the consumer's owner keeps the order of aggregates.
func IsOrdered(consumer string) bool { return consumer == Ordered || consumer == Late }

// The consumers of the stalls that the drill causes at its end, for doctor to find. The oracle ignores their events.
const (
	StallPrefix = "stall-"
	StallHung   = StallPrefix + "hung"   // the handler never returns
	StallSlot   = StallPrefix + "slot"   // the handler ignores its timeout, and holds the only slot of a Limit
	StallPaused = StallPrefix + "paused" // the subscription is paused
	StallAbsent = StallPrefix + "absent" // no subscription owns the consumer
	StallKey    = StallPrefix + "key"    // another consumer's event has taken the key of a scheduled event
)

// Compensation commands of the drill have a consumer and a type of their own.
const (
	Commands    = "drill-commands"
	CommandType = "drill.order.undo"
)

// EventType of all the drill's events.
const EventType = "drill.order.changed"

// A Fate is the handlers' planned behaviour for an event or command, derived from its id alone.
type Fate struct {
	Failures  int           // attempts that fail before one succeeds
	Panics    bool          // they panic instead of returning an error
	Permanent bool          // the first attempt fails for ever
	Never     bool          // no attempt succeeds, and ExhaustedAfter of them are made
	Work      time.Duration // duration of an attempt
}

// ExhaustedAfter is the MaxRetries of events that never succeed.
const ExhaustedAfter = 3

// MaxRetries of the drill's subscriptions and commands: nothing that can succeed comes near it.
const MaxRetries = 100

// FateOf is the fate of an event. Those of ordered consumers always succeed in the end, since what
// comes after them waits. So do commands, since a truncate waits for them.
func FateOf(consumer, eventID string) Fate {
	h := fnv.New64a()
	h.Write([]byte(eventID))
	n := h.Sum64()
	pick, more := n%1000, int(n/1000%1000)
	f := Fate{Work: time.Duration(more%5) * time.Millisecond}
	switch {
	case pick < 60:
		f.Failures = 1 + more%3
	case pick < 80:
		f.Failures, f.Panics = 1+more%2, true
	case pick < 95:
		f.Permanent = true
	case pick < 110:
		f.Never = true
	case pick < 150:
		f.Work = time.Duration(100+more) * time.Millisecond
	}
	switch {
	case consumer == Replayed:
		return Fate{Work: f.Work} // once it is replayed
	case consumer == Limited:
		f.Work += 80 * time.Millisecond // so that runs overlap
	case (IsOrdered(consumer) || consumer == Commands) && f.Final() != "dispatched":
		return Fate{Failures: 1}
	}
	return f
}

// Final is the status in which the event's row ends.
func (f Fate) Final() string {
	if f.Permanent || f.Never {
		return "failed"
	}
	return "dispatched"
}

// RetryCount is the count with which the event's row ends, where nothing was forgotten.
func (f Fate) RetryCount() int {
	switch {
	case f.Permanent:
		return 1
	case f.Never:
		return ExhaustedAfter
	}
	return f.Failures
}

// MaxRetries binds the event: 0 is the subscription's.
func (f Fate) MaxRetries() int {
	if f.Never {
		return ExhaustedAfter
	}
	return 0
}

// Of returns the result of an attempt, the first being 1: nil, or the error to return. It panics where that is the event's fate.
func (f Fate) Of(attempt int) error {
	switch {
	case f.Permanent:
		return mesh.Permanent(errors.New("the drill's event fails for ever"))
	case f.Never:
		return errors.New("the drill's event never succeeds")
	case attempt > f.Failures:
		return nil
	case f.Panics:
		panic(fmt.Sprintf("the drill's event panics, attempt %d", attempt))
	}
	return fmt.Errorf("the drill's event fails, attempt %d of %d", attempt, f.Failures+1)
}
