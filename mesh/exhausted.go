package mesh

import "context"

// OnExhausted returns s with a function that runs at least once when an event finally fails. s is made with [Handle] or
// [HandleBatch]. For a transactional handler, use outbox.OnExhausted.
//
// fn gets one event with its raw payload, and the handler's last error. That error is read from storage, so it has only
// its text, and a method ErrorCode() string that returns a code such as [CodeUndecodable]. fn runs after errors,
// [Permanent] errors, timeouts, panics, unreadable payloads and crashes. It does not run if an operator fails the event, if
// the relay cannot send it, or if its key clashes.
//
// If fn returns nil, the event is exhausted, and can be replayed. If fn returns [Handled], the event counts as handled.
//
// If fn fails or crashes, operators are alerted at once, and see both errors. fn is retried for the subscription's
// RetryFor, and for at least an hour, unless its error is [Permanent]. The event is exhausted after that. Until fn has
// ended, the event shows as retrying, and the later events of its aggregate wait.
//
// fn has the Timeout, Backoff, Limit and [Middleware] of the handler. Its runs are in the event's delivery log.
func OnExhausted(s Subscription, fn func(ctx context.Context, d Delivery[[]byte], cause error) error) Subscription {
	switch {
	case fn == nil:
		return s.Invalid(fieldErrorf("onExhausted", "of subscriber %s is nil: give it a function", s.Name))
	case s.Binding.OnExhausted != nil:
		return s.Invalid(fieldErrorf("onExhausted", "of subscriber %s is set twice for one handler: remove one", s.Name))
	}
	s.Binding.OnExhausted = fn
	return s
}

// Handled is the result with which the function of [OnExhausted] says that it has dealt with the event. The event then
// counts as handled, raises no alert, and cannot be replayed. The delivery log keeps the reason. A transactional function
// commits. From a handler, Handled is an ordinary error.
func Handled(reason string) error { return HandledError(reason) }

// HandledError is the result of [Handled]. Its text is seen only if it counts as a failure.
type HandledError string

func (reason HandledError) Error() string {
	return "mesh.Handled counts only as the sole result of OnExhausted; a handler returns nil: " + string(reason)
}
