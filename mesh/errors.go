package mesh

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// FieldError says which field of an event or a setting cannot be accepted, and why.
// Several come joined with [errors.Join]; find one with [errors.As].
type FieldError struct {
	Field  string // the field's JSON name, such as eventType or headers.x-shop
	Reason string
}

func (e *FieldError) Error() string { return fmt.Sprintf("mesh: %s %s", e.Field, e.Reason) }

func fieldErrorf(field, format string, args ...any) error {
	return &FieldError{Field: field, Reason: fmt.Sprintf(format, args...)}
}

// Error codes of a failed event. They are stored in rows, records and dead letters
// and shown to operators: renaming one breaks their filters and alerts.
const (
	CodeError       = "handler_error"     // the handler returned an error
	CodePanic       = "handler_panic"     // the handler panicked
	CodeTimeout     = "handler_timeout"   // the handler outlived its timeout
	CodeCrashLoop   = "crash_loop"        // after the first run, the handler started five times without finishing
	CodeNoHandler   = "no_handler"        // the consumer is registered, the event type is not
	CodeUndecodable = "undecodable"       // the payload does not decode into the handler's type
	CodeMalformed   = "malformed_message" // the message is not a valid event
	CodeTooLarge    = "too_large"         // the event does not fit the max_payload of the handler's leaf node
	CodeUnpublished = "unpublishable"     // the relay can never send the row
)

// PermanentError is the error that [Permanent] returns.
type PermanentError struct{ Err error }

func (e *PermanentError) Error() string { return e.Err.Error() }
func (e *PermanentError) Unwrap() error { return e.Err }

// Permanent marks a handler's error as not retryable: the event is exhausted at once. Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &PermanentError{Err: err}
}

// RetryAfterError is the error that [RetryAfter] returns.
type RetryAfterError struct {
	Delay time.Duration
	Err   error
}

func (e *RetryAfterError) Error() string { return e.Err.Error() }
func (e *RetryAfterError) Unwrap() error { return e.Err }

// PostponedError is the error that [Postpone] returns.
type PostponedError struct {
	Delay time.Duration
	Err   error
}

func (e *PostponedError) Error() string { return e.Err.Error() }
func (e *PostponedError) Unwrap() error { return e.Err }

// Postpone wraps a handler's error to delay the event without counting an attempt. Use it for a planned wait, since
// it raises no alert. The event is redelivered after d, which is clamped to between 0 and 24
// hours, and may be postponed any number of times. It waits in its outbox, not in the stream, and shows as postponed with
// err. The later events of its aggregate wait too, and alert after five minutes, unless the subscription is Unordered.
// [Permanent] around a postponement cancels it. A nil err postpones the event too.
func Postpone(d time.Duration, err error) error {
	if err == nil {
		err = errors.New("the handler called Postpone without a reason")
	}
	return &PostponedError{Delay: min(max(d, 0), 24*time.Hour), Err: err}
}

// RetryAfter wraps a handler's error to retry after d instead of the backoff. d is clamped to between 0 and 24 hours.
// The attempt counts as failed. With a nil err, the event is retried too.
func RetryAfter(d time.Duration, err error) error {
	if err == nil {
		err = errors.New("the handler called RetryAfter without an error")
	}
	return &RetryAfterError{Delay: min(max(d, 0), 24*time.Hour), Err: err}
}

// Postponement returns the postponement in a handler's error, or nil. A handler that gives up on a postponed event
// wraps that error in Permanent, so there is none if a permanent error lies around it or beside it.
func Postponement(err error) *PostponedError {
	postponed, found := errors.AsType[*PostponedError](err)
	if !found || givesUp(err) {
		return nil
	}
	return postponed
}

// givesUp reports whether err has a permanent error outside any postponement.
func givesUp(err error) bool {
	switch err := err.(type) {
	case *PermanentError:
		return true
	case *PostponedError:
		return false
	case interface{ Unwrap() error }:
		return givesUp(err.Unwrap())
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(err.Unwrap(), givesUp)
	}
	return false
}

// Undecodable returns the error with which a handler reports that the payload does not decode into the type of into.
// The event is retried only if the payload lacks a field, or if err was made with [RetryAfter] or [Postpone].
func Undecodable(into any, err error) error {
	if errors.As(err, new(*RetryAfterError)) || Postponement(err) != nil {
		return fmt.Errorf("decode the payload: %w", err)
	}
	return &UndecodableError{fmt.Errorf("payload does not decode into %T: %w", into, err)}
}

// UndecodableError is the error that [Undecodable] returns for a payload that is at fault.
type UndecodableError struct{ error }

func (e *UndecodableError) Unwrap() error { return e.error }
