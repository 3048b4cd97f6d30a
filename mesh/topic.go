package mesh

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/jsonx/shape"
)

// A Topic declares an event type and its payload once, for the service that publishes it and for all that subscribe:
//
//	var OrderPlaced = mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}
//
// See outbox.Publish and outbox.Subscribe.
type Topic[T any] struct {
	Type          string // the event type, as in [Event]
	AggregateType string
	Codec         *Codec // encodes and decodes the payload, see [NewCodec]; default JSON
}

// Event returns an event of this topic, with data as its payload. Set its key, headers or NotBefore as needed, and pass
// it to outbox.PublishEvents.
func (t Topic[T]) Event(aggregateID string, data T) (Event, error) {
	return t.EventFor("", aggregateID, data)
}

// EventFor returns an event of this type for one consumer, to pass to outbox.Write. Subscribers do not get it. Handle
// it with [OnTopic] or outbox.OnceTopic.
func (t Topic[T]) EventFor(consumer, aggregateID string, data T) (Event, error) {
	err := t.checkCodec()
	if err != nil {
		return Event{}, fmt.Errorf("mesh: %w", err)
	}
	e := Event{Consumer: consumer, Type: t.Type, AggregateType: t.AggregateType, AggregateID: aggregateID}
	if t.Codec == nil {
		e.Payload, err = json.Marshal(&data) // by address, so that a MarshalJSON with a pointer receiver applies
	} else {
		e.ContentType = t.Codec.contentType
		e.Payload, err = t.Codec.encode(&data)
	}
	if err != nil {
		return Event{}, fmt.Errorf("mesh: encode the payload of %s: %w", t.Type, err)
	}
	return e, nil
}

// Decode returns the payload of an event of this topic, for a raw handler, a dead letter or a test. It fails if the
// event's content type is not the codec's. If a handler returns that error, the event is not retried.
func (t Topic[T]) Decode(e Event) (data T, err error) {
	if err := t.checkCodec(); err != nil {
		return data, fmt.Errorf("mesh: %w", err)
	}
	if err := t.decode(nil, &e, &data); err != nil {
		var zero T
		return zero, Undecodable(zero, err)
	}
	return data, nil
}

func (t Topic[T]) decode(rules *Payloads, e *Event, into *T) error {
	if err := t.Codec.checkContentType(e.ContentType); err != nil {
		return err
	}
	if t.Codec == nil {
		return rules.decode(e, e.Payload, into)
	}
	payload, err := rules.upcast(e, e.Payload)
	if err != nil {
		return err
	}
	return t.Codec.decode(payload, into)
}

// Shape is for package contracttest: other modules cannot name its argument's type.
func (t Topic[T]) Shape(sibling.Key) shape.Writer {
	w := shape.Writer{Type: t.Type, AggregateType: t.AggregateType}
	if t.Codec != nil {
		w.ContentType, w.Unknown = t.Codec.contentType, shape.Codec
	} else {
		w.Shape = shape.OfWriter(reflect.TypeFor[T]())
	}
	return w
}

// OnTopic is [On] with a declaration, whose codec decodes the payload. It handles the events that are written for the
// consumer with [Topic.EventFor], or a subscriber's copies in a [Tap]. Unlike [Subscribe], it registers no subscriber.
// An event whose content type is not the codec's is dead-lettered at once.
func OnTopic[T any](consumer string, topic Topic[T], fn func(context.Context, Delivery[T]) error) Subscription {
	s := onDecoded(consumer, topic.Type, fn, func(raw Delivery[[]byte]) (data T, err error) {
		err = topic.decode(raw.payloads, &raw.Event, &data)
		return data, err
	})
	s.codec = topic.Codec != nil
	return s.Invalid(topic.checkCodec())
}

// Subscribe is [OnTopic] for published events. [Mesh.Run] registers the consumer as a subscriber. From then on every
// outbox of the mesh delivers the topic's events to it, also those published while no process runs. Only an operator
// removes a subscriber. The handler also gets the events of this type that are written for the consumer.
//
// The handler runs at least once for each event; outbox.Subscribe has its effect in Postgres exactly once.
func Subscribe[T any](consumer string, topic Topic[T], from From, fn func(context.Context, Delivery[T]) error) Subscription {
	return OnTopic(consumer, topic, fn).Subscribed(sibling.Only, from)
}

// SubscribeRaw is the untyped form of [Subscribe]: the handler gets the payload's bytes, whatever their content type.
func SubscribeRaw(consumer, eventType string, from From, fn Handler) Subscription {
	return OnRaw(consumer, eventType, fn).Subscribed(sibling.Only, from)
}

// Subscribed is for package outbox: other modules cannot name its first argument's type.
func (s Subscription) Subscribed(_ sibling.Key, from From) Subscription {
	s.topics = map[consume.Route]consume.From{}
	for r := range s.routes {
		s.topics[r] = consume.From{Now: from.kind == fromNow, Time: from.at}
		if err := from.check(r); err != nil {
			s = s.Invalid(err)
		}
		if r.EventType == AnyType {
			s = s.Invalid(check.Errorf("eventType", "of subscriber %s must not be AnyType: subscribe to each type by name", r.Consumer))
		}
	}
	return s
}

// PublishedID returns the id of the published event of which this delivery is a copy. All subscribers see the same
// PublishedID, but each has its own ID. For a written event it returns ID.
func (d Delivery[T]) PublishedID() string {
	if id := d.Headers[PublishedIDHeader]; id != "" {
		return id
	}
	return d.ID
}

// PublishedIDHeader, jetmesh-event-id, is the header in which a subscriber's copy of a published event carries the
// event's own id.
const PublishedIDHeader = subscribers.IDHeader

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
func FromTime(t time.Time) From { return From{fromTime, t.UTC()} }

func (f From) check(r consume.Route) error {
	switch year := f.at.Year(); {
	case f.kind == 0:
		return check.Errorf("from", "of subscriber %s to %s is not set: choose mesh.FromOldest, FromNow or FromTime. "+
			"There is no default, because old events could surprise a handler that sends mail", r.Consumer, r.EventType)
	case f.kind == fromTime && (year < 1970 || year > 2199):
		return check.Errorf("from", "of subscriber %s to %s is in the year %d, outside 1970 to 2199: for all events use mesh.FromOldest",
			r.Consumer, r.EventType, year)
	}
	return nil
}
