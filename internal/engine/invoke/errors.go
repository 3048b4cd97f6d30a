package invoke

import (
	"errors"
	"fmt"
)

// ErrOutage marks the postponement of an event whose database failed before its handler was called. The message is
// handed back, so that the row and the attempt's number stay as they are.
var ErrOutage = errors.New("the handler cannot use its database")

// ErrAwaitsRepair is the [ErrOutage] of a database that works, but may have gone back in time.
var ErrAwaitsRepair = fmt.Errorf("%w: it may have gone back in time", ErrOutage)

// ErrNotCalled marks the postponement of an event whose attempt ended before its handler was called.
var ErrNotCalled = errors.New("the handler was not called")

// CodeCommittedEarly is the error code of a handler that has committed its event's inbox note, and then failed.
const CodeCommittedEarly = "committed_early"

// A Fault is a reason for which jetmesh itself postpones an event. The wait costs no attempt, but is not planned.
type Fault struct{ Err error }

func (f Fault) Error() string { return f.Err.Error() }

func (f Fault) Unwrap() error { return f.Err }

// These error codes are stored, and operators' filters may match them.
const (
	CodeOnExhaustedRan    = "on_exhausted_ran"    // of a run that has succeeded, and leaves the event exhausted
	CodeOnExhaustedFailed = "on_exhausted_failed" // of a run that has failed, and of its event
	CodeExhaustedBefore   = "exhausted_before"    // the handler was refused, because the function has committed
)

// A CodedError is an error that is known only by its code and its text.
type CodedError struct{ Code, Text string }

func (e *CodedError) Error() string { return e.Text }

func (e *CodedError) ErrorCode() string { return e.Code }
