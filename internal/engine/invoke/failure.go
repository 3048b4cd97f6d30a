package invoke

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/obs/spans"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh/event"
)

// A Failure describes a failed attempt.
type Failure struct {
	Code, Text string        // Text is clean; see package errortext
	Permanent  bool          // a retry cannot help
	Delay      time.Duration // delay before the next attempt; negative to use the backoff
	Postponed  bool          // the run does not count as an attempt
	Outage     bool          // postponed with [sibling.ErrOutage]
	NotCalled  bool          // postponed with [sibling.ErrNotCalled]
	// Why is the kind of a postponement. Read it with [Failure.Wait].
	Why eventstate.Wait

	goType string // Go type of the error or panic value; empty for a plain text error
	stack  string // stack trace of a panic
	cause  error  // of a postponement
}

// Wait says why the event waits after this failure.
func (f *Failure) Wait() eventstate.Wait {
	if f.Postponed {
		return f.Why
	}
	return eventstate.WaitRetry
}

// Cause returns the error with which a handler has postponed its event.
func Cause(f *Failure) error { return f.cause }

// Failed makes a failure that did not come from a handler's error.
func Failed(code, format string, args ...any) *Failure {
	return &Failure{Code: code, Text: errortext.Clean(fmt.Sprintf(format, args...)), Delay: -1}
}

// classify converts a handler's error to a Failure. It returns nil for nil.
func classify(err error) *Failure {
	if err == nil {
		return nil
	}
	f := &Failure{Code: errorCode(err), Text: errortext.Of(err), Delay: -1}
	f.goType = spans.ErrorType(err, (*event.PermanentError)(nil), (*event.RetryAfterError)(nil), (*undecodableError)(nil))
	if errors.As(err, new(*undecodableError)) {
		f.Code = event.CodeUndecodable
		f.Permanent = !jsonfields.IsIncomplete(err)
	}
	if errors.As(err, new(*event.PermanentError)) {
		f.Permanent = true
	}
	if after := (*event.RetryAfterError)(nil); errors.As(err, &after) {
		f.Delay = after.Delay
	}
	if postponed := Postponement(err); postponed != nil {
		f.Delay = postponed.Delay
		f.Postponed = true
		f.Permanent = false
		f.Outage = errors.Is(err, sibling.ErrOutage)
		f.cause = postponed.Err
		f.NotCalled = errors.Is(err, sibling.ErrNotCalled)
		f.Why = eventstate.WaitPostponed
		if f.Outage || f.NotCalled || errors.As(postponed.Err, new(sibling.Fault)) {
			f.Why = eventstate.WaitFault
		}
	}
	if f.NotCalled {
		f.Code = event.CodeTimeout
	}
	return f
}

// Postponement returns the postponement in a handler's error, or nil. A handler that gives up on a postponed event
// wraps that error in Permanent, so there is none if a permanent error lies around it or beside it.
func Postponement(err error) *event.PostponedError {
	postponed, found := errors.AsType[*event.PostponedError](err)
	if !found || givesUp(err) {
		return nil
	}
	return postponed
}

// givesUp reports whether err has a permanent error outside any postponement.
func givesUp(err error) bool {
	switch err := err.(type) {
	case *event.PermanentError:
		return true
	case *event.PostponedError:
		return false
	case interface{ Unwrap() error }:
		return givesUp(err.Unwrap())
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(err.Unwrap(), givesUp)
	}
	return false
}

// errorCoder lets a handler's error choose its own error code.
type errorCoder interface{ ErrorCode() string }

// errorCode returns the error's own code if it has a valid one, and otherwise [event.CodeError].
func errorCode(err error) string {
	if c := errorCoder(nil); errors.As(err, &c) {
		if code := c.ErrorCode(); bounds.ValidName(code, bounds.MaxConsumer) {
			return code
		}
	}
	return event.CodeError
}

// Try runs a handler under a timeout. It stores the handler's error, panic or timeout in failed, or nil for success. If
// the handler calls runtime.Goexit, Try stores a failure and does not return.
func Try(ctx context.Context, timeout time.Duration, failed **Failure, handler func(context.Context) error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	returned := false
	defer func() {
		if p := recover(); p != nil {
			stack := string(debug.Stack())
			f := Failed(event.CodePanic, "panic: %v\n%s", p, stack)
			f.goType = fmt.Sprintf("%T", p)
			f.stack = stack
			*failed = f
		} else if !returned {
			*failed = Failed(event.CodePanic, "handler ended its goroutine (runtime.Goexit)")
		}
	}()
	err := handler(limited)
	f := classify(err) // inside the recover, because an error's methods may panic too
	if f != nil && errors.Is(limited.Err(), context.DeadlineExceeded) && !errors.Is(err, sibling.ErrNotCalled) && f.Code != sibling.CodeCommittedEarly {
		f.Code = event.CodeTimeout
		f.Text = fmt.Sprintf("handler ran into its Timeout of %s: %s", timeout, f.Text)
		f.Postponed = false
	}
	*failed = f
	returned = true
}

// Undecodable returns the error for a payload that does not decode into the handler's type. The event is retried if
// the payload only lacks a field, or if err asks for a retry. In the latter case the payload is not at fault, so the failure
// gets the code of a handler's error.
func Undecodable(into any, err error) error {
	if errors.As(err, new(*event.RetryAfterError)) || Postponement(err) != nil {
		return fmt.Errorf("decode the payload: %w", err)
	}
	return &undecodableError{fmt.Errorf("payload does not decode into %T: %w", into, err)}
}

type undecodableError struct{ error }

func (e *undecodableError) Unwrap() error { return e.error }

// RecordFailure marks a span as failed, by OpenTelemetry's conventions. A nil failure and a postponement are no errors.
func RecordFailure(span trace.Span, f *Failure) {
	if f == nil {
		return
	}
	if f.Postponed {
		span.SetAttributes(attribute.Bool("jetmesh.postponed", true))
		return
	}
	errorType := f.Code
	if f.Code == event.CodeError && f.goType != "" {
		errorType = f.goType
	}
	span.SetAttributes(attribute.String("jetmesh.error_code", f.Code))
	message := strings.TrimSuffix(f.Text, "\n"+f.stack)
	spans.Exception{Type: f.goType, Message: bounds.Clip(message, bounds.MaxErrorText), Stack: f.stack}.Record(span, errorType)
}
