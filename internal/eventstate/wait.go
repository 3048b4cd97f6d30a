package eventstate

import "time"

// A Wait says why an event that has reached its subscriber waits for another run. The handler's process decides that,
// and it is stored in outcomes, failure records and rows. Stored ones may have none.
type Wait string

// The kinds of waits. Only a retry has cost an attempt.
const (
	WaitRetry     Wait = "retry"      // the run has failed
	WaitPostponed Wait = "postponed"  // the application has asked for the wait
	WaitNoHandler Wait = "no_handler" // the process lacks a handler for the event's type
	WaitCancelled Wait = "cancelled"  // an operator has cancelled the run
	WaitFault     Wait = "fault"      // jetmesh could not run the event, or a webhook's endpoint is unavailable
)

// IsPlanned reports whether a handler or an operator has asked for the wait. Users see such an event as postponed.
func (w Wait) IsPlanned() bool { return w == WaitPostponed || w == WaitCancelled }

// PlannedSQL is [Wait.IsPlanned] for outbox row o.
const PlannedSQL = WaitSQL + ` in ('postponed', 'cancelled')`

// WaitSQL is the SQL expression for the wait of outbox row o, or null. A wait holds until the row is settled, or gets a
// later generation or attempt. So no other statement has to clear it.
const WaitSQL = `(case when o.status in ('pending', 'dispatching', 'failed') and o.wait_after >= array[o.generation, o.attempt]
	and (o.status <> 'failed' or o.next_retry_at is not null) then o.wait_kind end)`

// A StoredWait is the wait that a row has.
type StoredWait struct {
	Kind  Wait
	Since time.Time
}
