package mesh

import "time"

// A Topic declares an event type and its payload once, for the service that publishes it and for all that subscribe:
//
//	var OrderPlaced = mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}
//
// See outbox.Publish and outbox.Subscribe.
type Topic[T any] struct {
	Type          string // as in [Event]
	AggregateType string
}

// PublishedIDHeader is the header in which a subscriber's copy of a published event carries the event's own id.
const PublishedIDHeader = "jetmesh-event-id"

// From is where a subscriber starts: [FromOldest], [FromNow] or [FromTime]. There is no default, and the zero value is
// invalid. It applies only when the consumer first subscribes to a type.
type From struct {
	kind fromKind
	at   time.Time
}

type fromKind int

const (
	fromOldest fromKind = iota + 1
	fromNow
	fromTime
)

var (
	// FromOldest starts with the oldest event that the outboxes keep.
	FromOldest = From{kind: fromOldest}
	// FromNow starts with the events that commit after the first subscription, and may include the 5 s before it.
	FromNow = From{kind: fromNow}
)

// FromTime starts with the events that committed at or after t.
func FromTime(t time.Time) From { return From{fromTime, t} }
