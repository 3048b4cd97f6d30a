package saga

import (
	"errors"
	"fmt"
	"strings"
)

var (
	// ErrUnitDone: the unit was committed already, or that was tried.
	ErrUnitDone = errors.New("saga: the unit is done; make another one")
	// ErrConflict: another transaction has changed the aggregate since it was loaded. Load it and try again.
	ErrConflict = errors.New("saga: the aggregate was changed meanwhile; load it and try again")
	// ErrOutcomeUnknown: Postgres did not say whether the transaction committed. With a log the relay finishes the saga, either
	// way; without one look whether the change is there before you repeat it.
	ErrOutcomeUnknown = errors.New("saga: it is not known whether the transaction committed")
	// ErrFenced: another process has taken the saga over, because its lease had run out, and is undoing it.
	ErrFenced = errors.New("saga: another process has taken the saga over")
	// ErrCompensated: a participant has refused the call permanently, or has compensated it, see [Participant.Forward].
	ErrCompensated = errors.New("saga: the call was compensated already")
	// ErrNotFound: no saga, or no step, of that name.
	ErrNotFound = errors.New("saga: not found")
	// ErrStaleDecision: the saga is not at the version any more that a [Decision] names.
	ErrStaleDecision = errors.New("saga: the saga has changed since the given version")
	// ErrInProgress: the first execution of this Work.ID has not ended. Repeat the request later.
	ErrInProgress = errors.New("saga: a request with this ID is still running; ask again later")
	// ErrGivenUp: a function of an action did not return within a second after its timeout. Its outcome is unknown.
	ErrGivenUp = errors.New("ignores its context and was given up")
	// ErrRetried: the [Transactor] tried to run the transaction a second time. Load the aggregate and execute again.
	ErrRetried = errors.New("saga: the Transactor ran the transaction twice; retry around Execute instead, with a freshly loaded aggregate")
	// ErrNoRelay: no process runs a relay that has the executor's actions, see [Executor.Check].
	ErrNoRelay = errors.New("saga: no relay is running; call Executor.Run in at least one process of the service")
)

var (
	errNoSave = errors.New("saga: the Work has no Save")
	errGoexit = errors.New("the action ended its goroutine without returning")
	errPanic  = errors.New("saga: a callback panicked")
	// errLogLost: a standby that lagged has become the primary, or a backup was restored.
	errLogLost      = errors.New("the log has lost the saga")
	errRulesTimeout = errors.New("saga: Rules or Apply took longer than Config.RulesTimeout")
)

// NotApplied marks an error of Action.Forward (or Lookup) after which it is certain that the call has no effect, now or later: a
// refusal by business reasons, a connection that was never made. Such a call is not compensated. Every other error means that
// the outcome is unknown. NotApplied(nil) is nil.
func NotApplied(err error) error {
	if err == nil {
		return nil
	}
	return &notApplied{err}
}

type notApplied struct{ err error }

func (e *notApplied) Error() string { return e.err.Error() }
func (e *notApplied) Unwrap() error { return e.err }

// IsNotApplied reports whether err is a refusal: marked with [NotApplied], or [ErrCompensated].
func IsNotApplied(err error) bool {
	return errors.As(err, new(*notApplied)) || errors.Is(err, ErrCompensated)
}

// A FailedCompensation is a compensation that failed.
type FailedCompensation struct {
	Key  Key
	Code string // of the action
	Err  error
}

func (e *FailedCompensation) Error() string {
	return fmt.Sprintf("compensate step %d (%s): %v", e.Key.Seq, e.Code, e.Err)
}
func (e *FailedCompensation) Unwrap() error { return e.Err }

// A CompensationError says that something failed, and that not all that was done before could be undone. With a log the relay goes
// on with it; without one it stays as it is. It unwraps to Cause and to each of Failed.
type CompensationError struct {
	Saga   string
	Cause  error   // what failed at first
	Failed []error // *FailedCompensation, or why nothing could be undone: Postgres is away, or ErrFenced
	Relay  bool    // the relay goes on

	noRelay bool
}

func (e *CompensationError) Error() string {
	texts := make([]string, len(e.Failed))
	for i, err := range e.Failed {
		texts[i] = err.Error()
	}
	then := "undo it by hand"
	if e.Relay {
		then = "the relay continues the compensation"
	}
	if e.Relay && e.noRelay {
		then += " once it is started: no relay is running, call Executor.Run"
	}
	return fmt.Sprintf("saga %s: %v; not undone: %s; %s", e.Saga, e.Cause, strings.Join(texts, "; "), then)
}

func (e *CompensationError) Unwrap() []error { return append([]error{e.Cause}, e.Failed...) }
