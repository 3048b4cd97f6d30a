package mesh

import (
	"cmp"
	"time"

	"jetmesh/internal/message/bounds"
)

// Limits that keep an event's fields small enough for index entries and header lines.
const (
	maxTraceID     = 128
	maxContentType = 128
	maxHeaders     = 64
	maxHeaderBytes = 60 << 10 // the server allows 64 KiB; the rest is reserved for replays and dead letters

)

// DefaultMaxPayload is the default max_payload of nats-server, in bytes. It is assumed until a relay has read the
// server's actual value.
const DefaultMaxPayload = 1 << 20

// NoRetries as Event.MaxRetries means that the first failure is the last.
const NoRetries = -1

// DefaultContentType is used when Event.ContentType is empty.
const DefaultContentType = "application/json"

// ErasedContentType marks an event or a command whose payload and headers were erased. It is not replayed or refilled.
const ErasedContentType = "application/vnd.jetmesh.erased"

// An Event is a fact that one service tells others. [Topic.New] makes one, and sets its type, aggregate and payload. A writer
// may add an IdempotencyKey, Headers or NotBefore. A zero optional field means the documented default.
type Event struct {
	// ID is a UUID in canonical form. If it is empty, a version 7 UUID is generated.
	ID string
	// Consumer names the event's recipient: 1 to 64 of A-Z a-z 0-9 _ -.
	Consumer string
	// Type names what happened: tokens of A-Z a-z 0-9 _ - joined by dots, at most 128 bytes.
	Type string
	// AggregateType and AggregateID identify the entity that the event is about: 1 to 255 bytes of UTF-8 without
	// control characters.
	AggregateType, AggregateID string
	// IdempotencyKey names the business action, see [ValidateKey]. Optional: without
	// one every Write is an event of its own.
	IdempotencyKey string
	// Payload is delivered byte for byte as it was written. For a JSON content type
	// it must be valid JSON.
	Payload []byte
	// PayloadErr is set by mesh.Topic.New if it cannot encode the payload. Such an event is refused with this error.
	PayloadErr error `json:"-"`
	// ContentType of the payload; default application/json.
	ContentType string
	// Headers are sent with the message. There may be up to 64. Keys consist of letters, digits, '-', '_' and '.';
	// values are UTF-8 without control characters or surrounding spaces. Reserved keys are traceparent, tracestate,
	// content-type, and any that begins with ce-, nats- or mesh-.
	Headers map[string]string
	// TraceID ties the event to the request that caused it: 1 to 128 of
	// A-Z a-z 0-9 . _ @ : / -. When empty, Write takes it from the context, else makes one.
	TraceID string
	// TraceParent and TraceState are the W3C trace context of the writer's span;
	// filled from the context. The member jetmesh of a stored TraceState names the event's cause; handlers do not see it.
	TraceParent, TraceState string
	// MaxAttempts is how often the owner's handler may fail before the event is exhausted: 1 to 1000. The default is
	// the subscription's setting. Writing the event moves the value to MaxRetries.
	MaxAttempts int `json:",omitempty"`
	// MaxRetries is the field in which a stored or delivered event has its limit. It too counts the first attempt. A writer
	// sets MaxAttempts, but this field also works.
	MaxRetries int
	// Time is when the event happened; default: when it is written, or the later time at which a scheduled or debounced event is due.
	Time time.Time
	// NotBefore schedules the event: it enters the outbox within a second after this time, by the database's clock, and
	// counts as written then. Years 1970 to 2199. Handlers do not see it.
	NotBefore time.Time
	// Debounce makes the event wait until its key has been quiet. Handlers do not see it.
	Debounce Debounce `json:"-"`

	// The mesh sets the following fields; writers do not. Source identifies the event's outbox. Generation counts how
	// often an operator replayed, skipped or marked the event. Failures is the row's retryCount at publication, and
	// LastAttempt the number of its last attempt in this generation. Republished means that an earlier message was
	// lost, or acked without an outcome, so the event may already have been handled.
	Source      string
	Generation  int
	Failures    int
	LastAttempt int
	Republished bool
	// Sequence tells older events from newer ones: it is the number of the event's row, and the same in every retry,
	// replay and refill. Compare it only between events of one outbox. Within an aggregate it follows the order of
	// commits. The mesh sets it; 0 means unknown, as in a dead letter without one.
	// A published event's copies are numbered when they are made, so compare Position there.
	// If the outbox's database loses commits, as in a restore, their numbers are used again.
	Sequence int64
	// Position tells older published events from newer ones, across all types, subscribers and rebuilds: it is the
	// event's place in its outbox's log. Compare it only between events of one Source. LoggedAt is when the event entered
	// that log, soon after its commit. Both are zero for a written event, and for a copy that was stored without them.
	//
	// Positions have gaps. If the database loses commits, the relay skips their positions, unless NATS has lost its
	// data too. An event that was being numbered then may arrive again with a higher one.
	Position int64     `json:",omitempty"`
	LoggedAt time.Time `json:",omitzero"`
	// Cause is set in a delivered event that a handler has written with an idempotency key. It is an opaque name of what
	// that handler worked on, and stays the same if the handler writes the event again after a restore.
	Cause string `json:",omitempty"`
}

// AnyType, as the type of a mesh.Route, matches each of the consumer's event types that has no handler of
// its own.
const AnyType = "*"

// MaxRetries resolves n, a value of Event.MaxRetries: 0 gives the default of 10, and [NoRetries] gives 0.
func MaxRetries(n int) int {
	return max(cmp.Or(n, bounds.DefaultMaxRetries), 0)
}
