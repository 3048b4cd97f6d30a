package mesh

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/mesh/event"
)

// These names are defined in package event, because the engine needs them too.

// Error codes of a failed event. See [event.CodeError].
const (
	CodeError       = event.CodeError
	CodePanic       = event.CodePanic
	CodeTimeout     = event.CodeTimeout
	CodeCrashLoop   = event.CodeCrashLoop
	CodeNoHandler   = event.CodeNoHandler
	CodeUndecodable = event.CodeUndecodable
	CodeMalformed   = event.CodeMalformed
	CodeTooLarge    = event.CodeTooLarge
	CodeUnpublished = event.CodeUnpublished
)

// Backoff is the delay between attempts: exponential with full jitter. Its fields are those of [event.Backoff]:
//
//   - Base is the longest delay before the first retry; default 1 s.
//   - Cap is the longest delay before any retry; default 10 min.
type Backoff = event.Backoff

// Debounce merges a burst of events into one. Its fields are those of [event.Debounce], which also has the rules:
//
//   - Quiet is how long the event waits after the latest write.
//   - AtMost is how long it waits after the first write; default 10 times Quiet.
//   - Key says which events of one tenant replace each other; by default, those with the same aggregate.
type Debounce = event.Debounce

// FieldError says which field of an event or a setting cannot be accepted, and why. See [event.FieldError] for
// its fields, Field and Reason.
type FieldError = event.FieldError

// PermanentError is the error that [Permanent] returns. See [event.PermanentError] for its field Err.
type PermanentError = event.PermanentError

// Permanent marks a handler's error as not retryable: the event is exhausted at once. Permanent(nil) is nil.
func Permanent(err error) error { return event.Permanent(err) }

// RetryAfterError is the error that [RetryAfter] returns. See [event.RetryAfterError] for its fields, Delay and Err.
type RetryAfterError = event.RetryAfterError

// PostponedError is the error that [Postpone] returns. See [event.PostponedError] for its fields, Delay and Err.
type PostponedError = event.PostponedError

// Postpone wraps a handler's error to delay the event without counting an attempt. Use it for a planned wait, since
// it raises no alert. The event is redelivered after d, which is clamped to between 0 and 24
// hours, and may be postponed any number of times. It waits in its outbox, not in the stream, and shows as postponed with
// err. The later events of its aggregate wait too, and alert after five minutes, unless the subscription is Unordered.
// [Permanent] around a postponement cancels it. A nil err postpones the event too.
func Postpone(d time.Duration, err error) error { return event.Postpone(d, err) }

// RetryAfter wraps a handler's error to retry after d instead of the backoff. d is clamped to between 0 and 24 hours.
// The attempt counts as failed. With a nil err, the event is retried too.
func RetryAfter(d time.Duration, err error) error { return event.RetryAfter(d, err) }

// DefaultMaxPayload is the default max_payload of nats-server, in bytes. See [event.DefaultMaxPayload].
const DefaultMaxPayload = event.DefaultMaxPayload

// NoRetries as Event.MaxRetries means that the first failure is the last. A stored event may
// have this value. To ask for a single attempt, set MaxAttempts to 1.
const NoRetries = event.NoRetries

// DefaultContentType is used when Event.ContentType is empty.
const DefaultContentType = event.DefaultContentType

// ErasedContentType marks an event or a command whose payload and headers were erased. See [event.ErasedContentType].
const ErasedContentType = event.ErasedContentType

// An Event is a fact that one service tells others. See [event.Event] for all its fields, their limits, and its methods.
//
// [Topic.New] makes an event, and sets these fields:
//
//   - Type names what happened, such as "order.placed".
//   - AggregateType and AggregateID identify the entity that the event is about.
//   - Payload is the encoded data.
//
// A writer may set these:
//
//   - IdempotencyKey names the business action, so that repeating the action makes no second event.
//   - Headers are sent with the message.
//   - NotBefore schedules the event for later.
//   - Debounce merges a burst of events into one; see [Debounce].
//   - MaxAttempts overrides the subscription's limit for this event.
//   - Consumer names the one recipient of an event that is written rather than published.
//
// The outbox fills in ID, Time and TraceID if they are empty.
type Event = event.Event

// AnyType, as the type of a [Route], matches each of the consumer's event types that has no handler of its
// own.
const AnyType = event.AnyType

// MaxRetries resolves n, the MaxRetries of a stored event: 0 gives the default of 10, and [NoRetries] gives 0. It is for
// tools that read events. A handler finds its limit in [Delivery].MaxAttempts.
func MaxRetries(n int) int { return event.MaxRetries(n) }

// KeyError explains why a string is not a valid idempotency key. See [event.KeyError] for its fields: Key, Part and
// Reason.
type KeyError = event.KeyError

// ValidateKey returns a *[KeyError] unless key is 1 to 128 of A-Z a-z 0-9 . _ @ : / -. See [event.ValidateKey].
func ValidateKey(key string) error { return event.ValidateKey(key) }

// NormalizeKey trims Unicode white space from s and checks the result with [ValidateKey].
func NormalizeKey(s string) (string, error) { return event.NormalizeKey(s) }

// ScopedKey is the idempotency key consumer:resource:action:businessId. See [event.ScopedKey] for its fields:
// Consumer, Resource, Action and BusinessID.
type ScopedKey = event.ScopedKey

// NewScopedKey builds the key of a business action: the first three parts go through [Kebab], businessID stays as it
// is. See [event.NewScopedKey].
func NewScopedKey(consumer, resource, action, businessID string) (ScopedKey, error) {
	return event.NewScopedKey(consumer, resource, action, businessID)
}

// ParseScopedKey is the inverse of [event.ScopedKey.String]. See [event.ParseScopedKey].
func ParseScopedKey(s string) (ScopedKey, error) { return event.ParseScopedKey(s) }

// Keyf builds a plain idempotency key from the facts that make up a business action, with a format as for
// [fmt.Sprintf]:
//
//	mesh.Keyf("order:status:%s:%s:%s:v%d", o.ID, before, o.Status, o.Version)
//
// The result is always valid, see [ValidateKey]. If free text or a long id would make the key invalid, Keyf returns its
// first valid characters and a hash of the whole, so different actions keep different keys. Stored keys contain that
// hash, so changing the algorithm would break deduplication.
func Keyf(format string, args ...any) string { return event.Keyf(format, args...) }

// Kebab returns s in kebab-case. See [event.Kebab].
func Kebab(s string) string { return event.Kebab(s) }

// KeyToken encodes any string as 1 to 171 characters of A-Z a-z 0-9 _ -, for use as a KV key or a subject token. See
// [event.KeyToken].
func KeyToken(key string) string { return event.KeyToken(key) }

// WithTraceID returns a context that carries a trace id. Events written and commands enqueued with that context inherit
// the id.
func WithTraceID(ctx context.Context, id string) context.Context { return event.WithTraceID(ctx, id) }

// TraceID returns the id set by [WithTraceID], else the trace id of the context's OpenTelemetry span, else "". A
// handler's context carries its event's trace id.
func TraceID(ctx context.Context) string { return event.TraceID(ctx) }

// ParseMessage reads an event from a message's header and data. It does not copy data. See [event.ParseMessage].
func ParseMessage(header nats.Header, data []byte) (Event, error) {
	return event.ParseMessage(header, data)
}
