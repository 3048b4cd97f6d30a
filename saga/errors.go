package saga

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/nats-io/nats.go"
)

var (
	// ErrUnitDone means that Commit or DryRun was already called on the [Unit].
	ErrUnitDone = errors.New("saga: the unit is done; make another one")
	// ErrConflict means that another transaction changed the aggregate after it was loaded. Reload it and try again.
	ErrConflict = errors.New("saga: the aggregate was changed meanwhile; load it and try again")
	// ErrOutcomeUnknown means that Postgres did not report whether the transaction committed. The relay undoes the
	// saga if it did not commit. With Config.InMemory, check whether the change was saved before you retry.
	ErrOutcomeUnknown = errors.New("saga: it is not known whether the transaction committed")
	// ErrFenced means that the saga's lease expired, and another process has taken the saga over and is undoing it.
	ErrFenced = errors.New("saga: another process has taken the saga over")
	// ErrCompensated means that a participant has permanently refused the call, or has already compensated it. See
	// [Participant.Forward].
	ErrCompensated = errors.New("saga: the call was compensated already")
	// ErrNotFound means that the saga or the step does not exist.
	ErrNotFound = errors.New("saga: not found")
	// ErrStaleDecision means that the saga has changed since the version given in a [Decision].
	ErrStaleDecision = errors.New("saga: the saga has changed since the given version")
	// ErrInProgress means that the first execution of this Work.ID is still running. Retry the request later.
	ErrInProgress = errors.New("saga: a request with this ID is still running; ask again later")
	// ErrGivenUp means that an action's function did not return within one second after its timeout. The call's outcome
	// is unknown.
	ErrGivenUp = errors.New("ignores its context and was given up")
	// ErrRetried means that the [Transactor] tried to run the transaction a second time. Reload the aggregate and
	// execute again.
	ErrRetried = errors.New("saga: the Transactor ran the transaction twice; retry around Execute instead, with a freshly loaded aggregate")
	// ErrNoRelay means that no process runs a relay with the executor's actions. See [Executor.Check].
	ErrNoRelay = errors.New("saga: no relay is running; call Executor.Run in at least one process of the service")
)

var (
	errNoSave       = errors.New("saga: the Work has no Save")
	errSaveEnded    = errors.New("saga: Save ended the transaction: send no COMMIT or ROLLBACK, and return an error to roll back")
	errFalseSuccess = errors.New("saga: the Transactor reports success of a transaction that failed")
	errGoexit       = errors.New("the action ended its goroutine without returning")
	errPanic        = errors.New("saga: a callback panicked")
	// errLogLost means that the saga's row has vanished: a lagging standby was promoted, or a backup was restored.
	errLogLost      = errors.New("saga: the database has lost the saga, in a failover or a restore")
	errRulesTimeout = errors.New("saga: Rules or Apply took longer than Config.RulesTimeout")
)

// NotApplied wraps an error of Action.Forward or Action.Lookup to say that the call certainly had no effect and never
// will. Examples are a business refusal or, in Forward only, a connection that was never established. The saga does not
// compensate such a call. Any other error means that the outcome is unknown. In Forward, so does a refusal that
// is joined with another error. NotApplied(nil) is nil.
//
// A timeout, a cancellation or a broken connection is returned unchanged, because the call may have been applied.
func NotApplied(err error) error {
	if err == nil || lostAnswer(err) {
		return err
	}
	return &notApplied{err}
}

// lostAnswer reports whether a call ended without an answer, and may have been sent.
func lostAnswer(err error) bool {
	switch e := err.(type) {
	case *pgconn.ConnectError, *pgconn.ConnectionError:
		return false
	case *net.OpError:
		return e.Op != "dial" && e.Op != "proxyconnect"
	case *url.Error:
		return e.Err == io.EOF || lostAnswer(e.Err)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), lostAnswer)
	}
	if inner := errors.Unwrap(err); inner != nil {
		return lostAnswer(inner)
	}
	timeout, is := err.(interface{ Timeout() bool })
	return is && timeout.Timeout() || err == context.Canceled || err == io.ErrUnexpectedEOF || err == nats.ErrTimeout
}

type notApplied struct{ err error }

func (e *notApplied) Error() string { return e.err.Error() }
func (e *notApplied) Unwrap() error { return e.err }

// IsNotApplied reports whether err is a refusal: marked with [NotApplied], or [ErrCompensated]. Of a
// [*CompensationError] only the Cause counts, since a refused undo leaves its call in effect.
func IsNotApplied(err error) bool {
	if !errors.As(err, new(*CompensationError)) {
		return errors.As(err, new(*notApplied)) || errors.Is(err, ErrCompensated)
	}
	switch e := err.(type) {
	case *notApplied:
		return true
	case *CompensationError:
		return IsNotApplied(e.Cause)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), IsNotApplied)
	}
	return IsNotApplied(errors.Unwrap(err))
}

// hadNoEffect reports whether Forward's error is a refusal and nothing else. An error that is joined with a refusal may
// be the timeout of an earlier try, which was applied.
func hadNoEffect(err error) bool {
	switch e := err.(type) {
	case *notApplied, *refusal, *RepeatedError, *CompensationError: // their parts describe one outcome
		return IsNotApplied(err)
	case interface{ Unwrap() []error }:
		return IsNotApplied(err) && !slices.ContainsFunc(e.Unwrap(), func(part error) bool { return !hadNoEffect(part) })
	}
	if inner := errors.Unwrap(err); IsNotApplied(inner) {
		return hadNoEffect(inner)
	}
	return IsNotApplied(err)
}

// A FailedCompensation is the error of one step that could not be undone.
type FailedCompensation struct {
	Key  Key
	Code string // the action's Code
	Err  error
}

func (e *FailedCompensation) Error() string {
	return fmt.Sprintf("compensate step %d (%s): %v", e.Key.Seq, e.Code, e.Err)
}
func (e *FailedCompensation) Unwrap() error { return e.Err }

// A CompensationError reports that a saga failed and some of its calls could not be undone. The relay keeps
// trying; with Config.InMemory the calls stay in effect. The error unwraps to Cause and to each element of Failed.
type CompensationError struct {
	Saga   string
	Cause  error   // the error that started the rollback
	Failed []error // a *FailedCompensation per step, or the error that stopped the rollback (Postgres, ErrFenced)
	Relay  bool    // true if the relay will continue the rollback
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
	return fmt.Sprintf("saga %s: %v; not undone: %s; %s", e.Saga, e.Cause, strings.Join(texts, "; "), then)
}

func (e *CompensationError) Unwrap() []error { return append([]error{e.Cause}, e.Failed...) }
