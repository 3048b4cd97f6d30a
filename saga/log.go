package saga

import (
	"context"
	"encoding/json"
	"time"

	"github.com/jackc/pgx/v5"
)

// A sagaRef names a saga as one owner knows it: a takeover raises the epoch, and a former owner's late writes change no row.
type sagaRef struct {
	ID    string
	Epoch int64
}

// A sagaHeader is a saga that begins.
type sagaHeader struct {
	Ref
	Name    string
	Owner   string // unique to this execution
	TraceID string
	Lease   time.Duration
}

// A loggedStep is one action as the log knows it.
type loggedStep struct {
	Seq     int
	Code    string
	State   string
	Request json.RawMessage
	Result  json.RawMessage // nil: the outcome is unknown
}

// callOutcome is how the call of a step ended, which is not in the log yet.
type callOutcome struct {
	Seq    int
	State  string // StepExecuted, StepNotApplied or StepPending
	Result json.RawMessage
	Error  string
}

// settlement is the decision about a saga.
type settlement struct {
	Outcome string // "" if there is no such saga
	Epoch   int64
	Ours    bool // it is aborting, and the asker's to compensate
}

// A sagaLog stores a saga's progress. Every write names the saga by a [sagaRef]: it is [ErrFenced], and changes nothing, if the saga is
// no longer at that epoch.
type sagaLog interface {
	// Begin writes the header and the first step, PENDING, at once.
	Begin(ctx context.Context, h sagaHeader, first loggedStep) error
	// Append notes how the step before ended, and the next, PENDING, at once, if the saga is running.
	Append(ctx context.Context, ref sagaRef, before *callOutcome, next loggedStep) error
	// Decide is the first statement of the business transaction: the saga is committed, if it was running.
	Decide(ctx context.Context, tx pgx.Tx, ref sagaRef, last *callOutcome) error
	// Settle aborts the saga if it was running, raises the epoch, and returns the saga's outcome.
	Settle(ctx context.Context, h sagaHeader, last *callOutcome, cause string) (settlement, error)
	// Steps of a saga in their order.
	Steps(ctx context.Context, ref sagaRef) ([]loggedStep, error)
	// Start notes that a step's compensation begins, and counts it.
	Start(ctx context.Context, ref sagaRef, seq int) error
	// End notes how it ended: StepCompensated, or StepFailed with an error.
	End(ctx context.Context, ref sagaRef, seq int, state, failure string) error
	// Close ends the rollback: compensated if every step is done with, else the relay may take it.
	Close(ctx context.Context, ref sagaRef, done bool) error
	// Extend the lease.
	Extend(ctx context.Context, ref sagaRef, lease time.Duration) error
}
