// Package event defines the [Event] that a service writes and a handler receives: its validation, idempotency keys,
// trace context, and form as a NATS message.
//
// It also has the errors by which a handler steers retries ([Permanent], [RetryAfter], [Postpone]), and the [Backoff]
// between attempts.
//
// Package mesh has an alias for every name here, so a service need not import this package.
package event
