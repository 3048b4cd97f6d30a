package event

import (
	"errors"
	"fmt"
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
