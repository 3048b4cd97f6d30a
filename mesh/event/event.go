package event

import (
	"cmp"
	"time"

	"jetmesh/internal/engine/bounds"
)

// Bounds of an event: what an index entry and a header line carry without harm.
const (
	maxTraceID     = 128
	maxContentType = 128
	maxHeaders     = 64
	maxHeaderKey   = 128
	maxHeaderBytes = 60 << 10 // of the server's 64 KiB; the rest is for replays and dead letters

)

// DefaultMaxPayload is the server's max_payload that is assumed until the relay has met the server: the default of
// nats-server, in bytes.
const DefaultMaxPayload = 1 << 20

// NoRetries as Event.MaxRetries or Subscription.MaxRetries means that the first
// failure is the last.
const NoRetries = -1

// DefaultContentType is the content type of an event that names none.
const DefaultContentType = "application/json"

// ErasedContentType marks an event or a command whose payload and headers were erased. It is not replayed or refilled.
const ErasedContentType = "application/vnd.jetmesh.erased"

// An Event is a fact that a service tells others. The zero value of an optional
// field means the default that the field names.
type Event struct {
	// ID is a UUID in its canonical form; made (version 7) when empty.
	ID string
	// Consumer is whom the event is for: 1 to 64 of A-Z a-z 0-9 _ -.
	Consumer string
	// Type names what happened: tokens of A-Z a-z 0-9 _ - joined by dots, at most 128 bytes.
	Type string
	// AggregateType and AggregateID name the thing it happened to: 1 to 255 bytes of
	// UTF-8 without control characters.
	AggregateType, AggregateID string
	// IdempotencyKey names the business action, see [ValidateKey]. Optional: without
	// one every Write is an event of its own.
	IdempotencyKey string
	// Payload is delivered byte for byte as it was written. For a JSON content type
	// it must be valid JSON.
	Payload []byte
	// ContentType of the payload; default application/json.
	ContentType string
	// Headers go along with the message: at most 64, keys of letters, digits, '-', '_'
	// and '.', values of UTF-8 without control characters or outer spaces. Keys that
	// begin with ce-, nats- or mesh-, traceparent, tracestate and content-type are
	// the mesh's own.
	Headers map[string]string
	// TraceID ties the event to the request that caused it: 1 to 128 of
	// A-Z a-z 0-9 . _ @ : / -. When empty, Write takes it from the context, else makes one.
	TraceID string
	// TraceParent and TraceState are the W3C trace context of the writer's span;
	// filled from the context.
	TraceParent, TraceState string
	// MaxRetries is how many failures exhaust the event: 3 means three attempts.
	// 0 means the subscription's setting (default 10), [NoRetries] and 1 mean one attempt.
	MaxRetries int
	// Time is when it happened; default: when it was written.
	Time time.Time
	// NotBefore schedules the event: it enters the outbox within a second after this time, by the database's clock, and counts
	// as written then. Years 1970 to 2199. Handlers do not see it.
	NotBefore time.Time

	// Source is the outbox the event came from, Generation how often an operator
	// replayed, skipped or marked it. Failures is its retryCount and LastAttempt the number of its last
	// attempt in this generation, as the row had them when it was published. Republished: an earlier
	// message was lost, or acked without an outcome, so the event may have been handled. They are
	// set by the mesh, not by a writer.
	Source      string
	Generation  int
	Failures    int
	LastAttempt int
	Republished bool
	// Sequence tells older events from newer ones: it is the number of the event's row, and the same in every retry, replay and
	// refill. Compare it only between events of one outbox. It follows the order of commits where the writer serialises the
	// aggregate, as mesh.Subscription.Ordered requires. The mesh sets it; 0 means unknown, as when an older relay published the event.
	Sequence int64
}

// AnyType, as the event type given to mesh.OnRaw, makes a handler for every type of the
// consumer that has no handler of its own.
const AnyType = "*"

// MaxRetries is the number of retries that an Event.MaxRetries means where no subscription
// sets another default.
func MaxRetries(n int) int {
	return max(cmp.Or(n, bounds.DefaultMaxRetries), 0)
}
