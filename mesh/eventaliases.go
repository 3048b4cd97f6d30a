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
	CodeUnpublished = event.CodeUnpublished
)

// Backoff is the delay between attempts: exponential with full jitter. See [event.Backoff].
type Backoff = event.Backoff

// FieldError says which field of an event or a setting cannot be accepted, and why. See [event.FieldError].
type FieldError = event.FieldError

// PermanentError is the error that [Permanent] returns. See [event.PermanentError].
type PermanentError = event.PermanentError

// Permanent wraps a handler's error that no retry can mend: the event is dead-lettered
// now. Permanent(nil) is nil.
func Permanent(err error) error { return event.Permanent(err) }

// RetryAfterError is the error that [RetryAfter] returns. See [event.RetryAfterError].
type RetryAfterError = event.RetryAfterError

// PostponedError is the error that [Postpone] returns. See [event.PostponedError].
type PostponedError = event.PostponedError

// Postpone is for a handler that cannot try now, whatever the event: a dependency is paused, or known to be down. The event is redelivered
// after the delay, from 0 to 24 hours; values outside are clamped. No attempt is counted, so it may wait like that for ever, and it waits
// in its outbox, not in the stream. Meanwhile it is failed, with this error. Postpone(d, nil) is nil.
func Postpone(d time.Duration, err error) error { return event.Postpone(d, err) }

// RetryAfter wraps a handler's error and names the delay before the next attempt, in
// place of the backoff; from 0 to 24 hours, values outside are clamped. It counts as
// a failed attempt like any other error. RetryAfter(d, nil) is nil.
func RetryAfter(d time.Duration, err error) error { return event.RetryAfter(d, err) }

// DefaultMaxPayload is the default max_payload of nats-server, in bytes. See [event.DefaultMaxPayload].
const DefaultMaxPayload = event.DefaultMaxPayload

// NoRetries as Event.MaxRetries or Subscription.MaxRetries means that the first failure is the last.
const NoRetries = event.NoRetries

// DefaultContentType is the content type of an event that names none.
const DefaultContentType = event.DefaultContentType

// ErasedContentType marks an event or a command whose payload and headers were erased. See [event.ErasedContentType].
const ErasedContentType = event.ErasedContentType

// An Event is a fact that a service tells others. See [event.Event].
type Event = event.Event

// AnyType, as the event type given to [OnRaw], makes a handler for every type of the consumer that has no handler of
// its own.
const AnyType = event.AnyType

// MaxRetries is the number of retries that an Event.MaxRetries means where no subscription sets another default.
func MaxRetries(n int) int { return event.MaxRetries(n) }

// KeyError tells why a string is no idempotency key. See [event.KeyError].
type KeyError = event.KeyError

// ValidateKey returns a *[KeyError] unless key is 1 to 128 of A-Z a-z 0-9 . _ @ : / -. See [event.ValidateKey].
func ValidateKey(key string) error { return event.ValidateKey(key) }

// NormalizeKey returns s without surrounding white space (as Unicode has it) if that is a valid key, see [ValidateKey].
func NormalizeKey(s string) (string, error) { return event.NormalizeKey(s) }

// ScopedKey is the idempotency key consumer:resource:action:businessId. See [event.ScopedKey].
type ScopedKey = event.ScopedKey

// NewScopedKey builds the key of a business action: the first three parts go through [Kebab], businessID stays as it
// is. See [event.NewScopedKey].
func NewScopedKey(consumer, resource, action, businessID string) (ScopedKey, error) {
	return event.NewScopedKey(consumer, resource, action, businessID)
}

// ParseScopedKey is the inverse of [event.ScopedKey.String]; errors are as of [NewScopedKey]. See [event.ParseScopedKey].
func ParseScopedKey(s string) (ScopedKey, error) { return event.ParseScopedKey(s) }

// Keyf builds a plain idempotency key from the facts that make up a business action, with a format as for [fmt.Sprintf]:
//
//	mesh.Keyf("order:status:%s:%s:%s:v%d", o.ID, before, o.Status, o.Version)
//
// The result is always valid, see [ValidateKey]. If free text or a long id would make the key invalid, Keyf returns its first valid
// characters and a hash of the whole, so different actions keep different keys. Stored keys hold that hash: another one
// would write known events again.
func Keyf(format string, args ...any) string { return event.Keyf(format, args...) }

// Kebab returns s in kebab-case. See [event.Kebab].
func Kebab(s string) string { return event.Kebab(s) }

// KeyToken encodes any string as one token of 1 to 171 characters A-Z a-z 0-9 _ -, good as a KV key or a subject token.
// See [event.KeyToken].
func KeyToken(key string) string { return event.KeyToken(key) }

// WithTraceID returns a context that carries a trace id; events written and commands enqueued under it take it over.
func WithTraceID(ctx context.Context, id string) context.Context { return event.WithTraceID(ctx, id) }

// TraceID is the trace id of a context: the one from [WithTraceID], which is also what a handler's context carries,
// else the one of its OpenTelemetry span, else "".
func TraceID(ctx context.Context) string { return event.TraceID(ctx) }

// ParseMessage reads an event from a message's header and data, which it keeps. See [event.ParseMessage].
func ParseMessage(header nats.Header, data []byte) (Event, error) {
	return event.ParseMessage(header, data)
}
