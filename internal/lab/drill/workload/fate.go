package workload

import (
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"jetmesh/mesh"
)

// The consumers of the drill's events. Each has a subscription with the same name.
const (
	Plain   = "drill-plain"   // its handler only writes to the journal
	Once    = "drill-once"    // its handler inserts a row in the transaction of outbox.Handle
	Ordered = "drill-ordered" // its subscription keeps the order of each aggregate

	Limited  = "drill-limited"  // its subscription has a Limit
	Replayed = "drill-replayed" // its events fail until a bulk job replays them
	Late     = "drill-late"     // has only the tap at first; its ordered owner starts halfway through the drill
)

// MaxRunning is the Limit.Concurrency of the subscription of [Limited].
const MaxRunning = 3

// IsOrdered reports whether the consumer's owner keeps the order of aggregates.
func IsOrdered(consumer string) bool {
	return consumer == Ordered || consumer == Late || strings.HasPrefix(consumer, SubscriberPrefix)
}

// The consumers of the stalls that the drill causes at its end, for doctor to find. The oracle ignores their events.
const (
	StallPrefix = "stall-"
	StallHung   = StallPrefix + "hung"   // the handler runs until its long timeout
	StallSlot   = StallPrefix + "slot"   // the handler ignores its timeout, and holds the only slot of a Limit
	StallPaused = StallPrefix + "paused" // the subscription is paused
	StallAbsent = StallPrefix + "absent" // no subscription owns the consumer
	StallKey    = StallPrefix + "key"    // another consumer's event has taken the key of a scheduled event
)

// The consumer and the type of the drill's compensation commands.
const (
	Commands    = "drill-commands"
	CommandType = "drill.order.undo"
)

// EventType is the type of all the drill's events.
const EventType = "drill.order.changed"

// A Fate is the handlers' planned behaviour for an event or command, derived from its id alone.
type Fate struct {
	Failures  int           // attempts that fail before one succeeds
	Panics    bool          // the failing attempts panic instead of returning an error
	Permanent bool          // the first attempt returns a permanent error
	Never     bool          // all ExhaustedAfter attempts fail
	Work      time.Duration // duration of an attempt
}

// ExhaustedAfter is the MaxRetries of events that never succeed.
const ExhaustedAfter = 3

// MaxRetries is the retry limit of commands, and of subscriptions that set one. Events that can succeed stay far below it.
const MaxRetries = 100

// FateOf returns the fate of an event. Ordered events always succeed eventually, because later events wait for them. So
// do commands, because a truncate waits for them.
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
		f.Failures = 1 + more%2
		f.Panics = true
	case pick < 95:
		f.Permanent = true
	case pick < 110:
		f.Never = true
	case pick < 150:
		f.Work = time.Duration(100+more) * time.Millisecond
	}
	switch {
	case consumer == Replayed:
		return Fate{Work: f.Work} // the event's fate after its replay
	case consumer == Limited:
		f.Work += 80 * time.Millisecond // so that runs overlap
	case (IsOrdered(consumer) || consumer == Commands) && f.FinalStatus() != "dispatched":
		return Fate{Failures: 1}
	}
	return f
}

// FinalStatus returns the status in which the event's row must end.
func (f Fate) FinalStatus() string {
	if f.Permanent || f.Never {
		return "failed"
	}
	return "dispatched"
}

// RetryCount returns the row's final retry count, if no fault loses an attempt.
func (f Fate) RetryCount() int {
	switch {
	case f.Permanent:
		return 1
	case f.Never:
		return ExhaustedAfter
	}
	return f.Failures
}

// MaxRetries returns the event's own retry limit. 0 selects the subscription's limit.
func (f Fate) MaxRetries() int {
	if f.Never {
		return ExhaustedAfter
	}
	return 0
}

// Result returns the error for an attempt, or nil if the attempt succeeds. Attempts start at 1. It panics if f.Panics
// is set and the attempt fails.
func (f Fate) Result(attempt int) error {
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
