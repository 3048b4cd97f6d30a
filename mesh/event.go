package mesh

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/mesh/event"
)

// Backoff is the delay between attempts: exponential with full jitter. Before retry n
// (from 1) the delay is random between 0 and min(Cap, Base·2ⁿ⁻¹), so that events that
// failed together do not come back together.
type Backoff = event.Backoff

// FieldError says which field of an event or a setting cannot be accepted, and why.
// Several come joined with [errors.Join]; find one with [errors.As].
type FieldError = event.FieldError

// the handler returned an error
const CodeError = event.CodeError

// the handler panicked
const CodePanic = event.CodePanic

// the handler outlived its timeout
const CodeTimeout = event.CodeTimeout

// five recorded starts of the handler, after its first run, came to no end
const CodeCrashLoop = event.CodeCrashLoop

// the consumer is registered, the event type is not
const CodeNoHandler = event.CodeNoHandler

// the payload does not decode into the handler's type
const CodeUndecodable = event.CodeUndecodable

// the message is no event of the mesh
const CodeMalformed = event.CodeMalformed

// the relay can never publish the row
const CodeUnpublished = event.CodeUnpublished

// PermanentError is the error that [Permanent] returns.
type PermanentError = event.PermanentError

// Permanent wraps a handler's error that no retry can mend: the event is dead-lettered
// now. Permanent(nil) is nil.
func Permanent(err error) error { return event.Permanent(err) }

// RetryAfterError is the error that [RetryAfter] returns.
type RetryAfterError = event.RetryAfterError

// PostponedError is the error that [Postpone] returns.
type PostponedError = event.PostponedError

// Postpone is for a handler that cannot try now, whatever the event: a dependency is paused, or known to be down. The event is redelivered
// after the delay, from 0 to 24 hours; values outside are clamped. No attempt is counted, so it may wait like that for ever, and it waits
// in its outbox, not in the stream. Meanwhile it is failed, with this error. Postpone(d, nil) is nil.
func Postpone(d time.Duration, err error) error { return event.Postpone(d, err) }

// RetryAfter wraps a handler's error and names the delay before the next attempt, in
// place of the backoff; from 0 to 24 hours, values outside are clamped. It counts as
// a failed attempt like any other error. RetryAfter(d, nil) is nil.
func RetryAfter(d time.Duration, err error) error { return event.RetryAfter(d, err) }

// has met the server: the default of nats-server, in bytes.
const DefaultMaxPayload = event.DefaultMaxPayload

// NoRetries as Event.MaxRetries or Subscription.MaxRetries means that the first
// failure is the last.
const NoRetries = event.NoRetries

// DefaultContentType is the content type of an event that names none.
const DefaultContentType = event.DefaultContentType

// ErasedContentType marks an event or a command whose payload and headers were erased. It is not replayed or refilled.
const ErasedContentType = event.ErasedContentType

// An Event is a fact that a service tells others. The zero value of an optional
// field means the default that the field names.
type Event = event.Event

// AnyType, as the event type given to [OnRaw], makes a handler for every type of the
// consumer that has no handler of its own.
const AnyType = event.AnyType

// MaxRetries is the number of retries that an Event.MaxRetries means where no subscription
// sets another default.
func MaxRetries(n int) int { return event.MaxRetries(n) }

// KeyError tells why a string is no idempotency key.
type KeyError = event.KeyError

// ValidateKey reports, as a *[KeyError], whether key is not a plain idempotency key:
// 1 to 128 characters, each an ASCII letter, a digit or one of . _ @ : / -
// Keys that differ only in case are different keys.
func ValidateKey(key string) error { return event.ValidateKey(key) }

// NormalizeKey returns s without surrounding white space (as Unicode has it) if that
// is a valid key, see [ValidateKey].
func NormalizeKey(s string) (string, error) { return event.NormalizeKey(s) }

// ScopedKey is the idempotency key consumer:resource:action:businessId. [NewScopedKey]
// and [ParseScopedKey] return only canonical ones; a literal is not checked.
type ScopedKey = event.ScopedKey

// NewScopedKey builds the key of a business action: the first three parts go through
// [Kebab], businessID stays as it is. A part that is empty, or holds a character that
// Kebab would have to drop, is a *[KeyError] naming the part; a key of more than 128
// characters is one naming "key".
func NewScopedKey(consumer, resource, action, businessID string) (ScopedKey, error) {
	return event.NewScopedKey(consumer, resource, action, businessID)
}

// ParseScopedKey is the inverse of [ScopedKey.String]; errors are as of [NewScopedKey].
// It accepts the canonical form only: converting here would let two spellings of one
// stored key pass for equal.
func ParseScopedKey(s string) (ScopedKey, error) { return event.ParseScopedKey(s) }

// Keyf builds a plain idempotency key from the facts that make up a business action, with a format as for [fmt.Sprintf]:
//
//	mesh.Keyf("order:status:%s:%s:%s:v%d", o.ID, before, o.Status, o.Version)
//
// The result is always valid, see [ValidateKey]. If free text or a long id would make the key invalid, Keyf returns its first valid
// characters and a hash of the whole, so different actions keep different keys. Stored keys hold that hash: another one
// would write known events again.
func Keyf(format string, args ...any) string { return event.Keyf(format, args...) }

// Kebab returns s in kebab-case: words in lower case, joined by single '-'.
// Words end at space, tab and _ - . / (runs count once, at the ends not at all), before
// an upper-case letter that follows a lower-case one or a digit, and before the last
// upper-case letter of a run that a lower-case one follows. A digit belongs to the word
// before it: HTTPServer is http-server, order2Pay is order2-pay, 2FA is 2-fa.
//
// Only ASCII is converted. Every other byte is kept, so that no two names become one by
// loss; [NewScopedKey] refuses such names. Kebab is idempotent.
func Kebab(s string) string { return event.Kebab(s) }

// KeyToken encodes any string as one token of 1 to 171 characters A-Z a-z 0-9 _ -, good
// as a KV key or a subject token. Different strings have different tokens (above 128
// bytes as surely as SHA-256 has no collisions); two may differ by case alone.
//
//	1 to 128 bytes   unpadded base64url, whose length is never 1 modulo 4
//	longer           "h" and the SHA-256 in hex: length 65, which is 1 modulo 4
//	empty            "_": length 1
//
// Tokens are stored in buckets and subjects: another encoding orphans the stored data.
func KeyToken(key string) string { return event.KeyToken(key) }

// WithTraceID returns a context that carries a trace id; events written and commands
// enqueued under it take it over.
func WithTraceID(ctx context.Context, id string) context.Context { return event.WithTraceID(ctx, id) }

// TraceID is the trace id of a context: the one from [WithTraceID], which is also what
// a handler's context carries, else the one of its OpenTelemetry span, else "".
func TraceID(ctx context.Context) string { return event.TraceID(ctx) }

// ParseMessage reads an event from a message's header and data, which it keeps. Header keys
// are compared without regard to case, as CloudEvents demands. User headers are those that a writer can set, see [Event]; the
// server's (Nats-*) and all others are left out. Id, source, consumer and type are good for subjects and keys.
func ParseMessage(header nats.Header, data []byte) (Event, error) {
	return event.ParseMessage(header, data)
}
