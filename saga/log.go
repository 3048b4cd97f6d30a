package saga

import (
	"context"
	"encoding/json"
	"time"

	"github.com/jackc/pgx/v5"
)

// A sagaRef is a saga's id with the epoch at which its owner holds it. A takeover increments the epoch, so late writes
// by the former owner match no row.
type sagaRef struct {
	ID    string
	Epoch int64
}

// A sagaHeader holds the values for a new saga's row.
type sagaHeader struct {
	sagaRef
	Name    string
	Owner   string // identifies this execution as the holder of the saga's lease
	TraceID string
	Lease   time.Duration

	undoState string // the JSON of a [storedFailure] with the headers that travel; "" if there are none
}

// A loggedStep is one action call as the saga log stores it.
type loggedStep struct {
	Seq     int
	Code    string
	State   string
	Request json.RawMessage
	Result  json.RawMessage // nil if the call's outcome is unknown

	blank []string // the fields that Request omits because they were empty; nil if there are none, or none were recorded
}

// A callOutcome is the outcome of a step's call. It is logged together with the next write, which saves a commit.
type callOutcome struct {
	Seq    int
	State  string // StepExecuted, StepNotApplied or StepPending
	Result json.RawMessage
	Error  string
}

// A settlement is a saga's state after Settle: whether it committed, and who rolls it back.
type settlement struct {
	Outcome string // "" if there is no such saga
	Epoch   int64
	Ours    bool // true if the saga is aborting and the caller must compensate it
}

// A sagaLog stores a saga's progress. Every write takes a [sagaRef], and fails with [ErrFenced] without changing
// anything if the saga's epoch has moved on.
type sagaLog interface {
	// Begin atomically writes the header and the first step, as PENDING.
	Begin(ctx context.Context, h sagaHeader, first loggedStep) error
	// Append atomically records the previous step's outcome and adds the next step as PENDING, if the saga is still
	// running.
	Append(ctx context.Context, ref sagaRef, before *callOutcome, next loggedStep) error
	// Decide marks a running saga as committed. It is the first statement of the business transaction.
	Decide(ctx context.Context, tx pgx.Tx, ref sagaRef, last *callOutcome) error
	// Settle aborts the saga and increments its epoch if it is still running. It returns the saga's outcome either way.
	Settle(ctx context.Context, h sagaHeader, last *callOutcome, cause string) (settlement, error)
	// Steps returns the saga's steps in execution order.
	Steps(ctx context.Context, ref sagaRef) ([]loggedStep, error)
	// Start marks a step as COMPENSATING and counts the attempt.
	Start(ctx context.Context, ref sagaRef, seq int) error
	// End records the result of a step's compensation: StepCompensated, StepNotApplied, or StepFailed with the error's
	// text.
	End(ctx context.Context, ref sagaRef, seq int, state, failure string) error
	// Close ends the rollback. If done is true it marks the saga as compensated; otherwise it releases the saga to the
	// relay.
	Close(ctx context.Context, ref sagaRef, done bool) error
	// Extend renews the saga's lease.
	Extend(ctx context.Context, ref sagaRef, lease time.Duration) error
}
