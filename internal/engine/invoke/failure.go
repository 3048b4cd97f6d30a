package invoke

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/eventstate"
	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/obs/spans"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
)

// A Failure describes a failed attempt.
type Failure struct {
	Code, Text string        // Text is clean; see package errortext
	Permanent  bool          // a retry cannot help
	Delay      time.Duration // delay before the next attempt; negative to use the backoff
	Postponed  bool          // the run does not count as an attempt
	Outage     bool          // postponed with [ErrOutage]
	NotCalled  bool          // postponed with [ErrNotCalled]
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
	f.goType = spans.ErrorType(err, (*mesh.PermanentError)(nil), (*mesh.RetryAfterError)(nil), (*mesh.UndecodableError)(nil))
	if errors.As(err, new(*mesh.UndecodableError)) {
		f.Code = mesh.CodeUndecodable
		f.Permanent = !jsonfields.IsIncomplete(err)
	}
	if errors.As(err, new(*mesh.PermanentError)) {
		f.Permanent = true
	}
	if after := (*mesh.RetryAfterError)(nil); errors.As(err, &after) {
		f.Delay = after.Delay
	}
	if postponed := mesh.Postponement(err); postponed != nil {
		f.Delay = postponed.Delay
		f.Postponed = true
		f.Permanent = false
		f.Outage = errors.Is(err, ErrOutage)
		f.cause = postponed.Err
		f.NotCalled = errors.Is(err, ErrNotCalled)
		f.Why = eventstate.WaitPostponed
		if f.Outage || f.NotCalled || errors.As(postponed.Err, new(Fault)) {
			f.Why = eventstate.WaitFault
		}
	}
	if f.NotCalled {
		f.Code = mesh.CodeTimeout
	}
	return f
}

// errorCoder lets a handler's error choose its own error code.
type errorCoder interface{ ErrorCode() string }

// errorCode returns the error's own code if it has a valid one, and otherwise [mesh.CodeError].
func errorCode(err error) string {
	if c := errorCoder(nil); errors.As(err, &c) {
		if code := c.ErrorCode(); bounds.ValidName(code, bounds.MaxConsumer) {
			return code
		}
	}
	return mesh.CodeError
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
			f := Failed(mesh.CodePanic, "panic: %v\n%s", p, stack)
			f.goType = fmt.Sprintf("%T", p)
			f.stack = stack
			*failed = f
		} else if !returned {
			*failed = Failed(mesh.CodePanic, "handler ended its goroutine (runtime.Goexit)")
		}
	}()
	err := handler(limited)
	f := classify(err) // inside the recover, because an error's methods may panic too
	if f != nil && errors.Is(limited.Err(), context.DeadlineExceeded) && !errors.Is(err, ErrNotCalled) && f.Code != CodeCommittedEarly {
		f.Code = mesh.CodeTimeout
		f.Text = fmt.Sprintf("handler ran into its Timeout of %s: %s", timeout, f.Text)
		f.Postponed = false
	}
	*failed = f
	returned = true
}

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
	if f.Code == mesh.CodeError && f.goType != "" {
		errorType = f.goType
	}
	span.SetAttributes(attribute.String("jetmesh.error_code", f.Code))
	message := strings.TrimSuffix(f.Text, "\n"+f.stack)
	spans.Exception{Type: f.goType, Message: bounds.Clip(message, bounds.MaxErrorText), Stack: f.stack}.Record(span, errorType)
}
