// Package sagalog is the contract between the saga executor and its two logs, in Postgres and in memory.
package sagalog

import (
	"context"
	"encoding/json"
	"time"

	"github.com/jackc/pgx/v5"
)

// A Ref names a saga as one owner knows it: whoever takes it over raises the epoch, and what a former owner still writes changes
// no row.
type Ref struct {
	ID    string
	Epoch int64
}

// A Header is a saga that begins.
type Header struct {
	Ref
	Name    string
	Owner   string // unique to this execution
	TraceID string
	Lease   time.Duration
}

// A Step is one action as the log knows it.
type Step struct {
	Seq     int
	Code    string
	State   string
	Request json.RawMessage
	Result  json.RawMessage // nil: the outcome is unknown
}

// Done is how the call of a step ended, which is not in the log yet.
type Done struct {
	Seq    int
	State  string // StepExecuted, StepNotApplied or StepPending
	Result json.RawMessage
	Error  string
}

// Settled is the decision about a saga.
type Settled struct {
	Outcome string // "" if there is no such saga
	Epoch   int64
	Ours    bool // it is aborting, and the asker's to compensate
}

// A Log keeps what a saga has done. Every write names the saga by a [Ref]: it is saga.ErrFenced, and changes nothing, if the saga is
// no longer at that epoch.
type Log interface {
	// Begin writes the header and the first step, PENDING, at once.
	Begin(ctx context.Context, h Header, first Step) error
	// Append notes how the step before ended, and the next, PENDING, at once, if the saga is running.
	Append(ctx context.Context, ref Ref, before *Done, next Step) error
	// Decide is the first statement of the business transaction: the saga is committed, if it was running.
	Decide(ctx context.Context, tx pgx.Tx, ref Ref, last *Done) error
	// Settle has the saga abort, if it was running, raises the epoch, and says what was decided.
	Settle(ctx context.Context, h Header, last *Done, cause string) (Settled, error)
	// Steps of a saga in their order.
	Steps(ctx context.Context, ref Ref) ([]Step, error)
	// Start notes that a step's compensation begins, and counts it.
	Start(ctx context.Context, ref Ref, seq int) error
	// End notes how it ended: StepCompensated, or StepFailed with an error.
	End(ctx context.Context, ref Ref, seq int, state, failure string) error
	// Close ends the rollback: compensated if every step is done with, else the relay may take it.
	Close(ctx context.Context, ref Ref, done bool) error
	// Extend the lease.
	Extend(ctx context.Context, ref Ref, lease time.Duration) error
}
