package mesh

import (
	"fmt"
	"math"
	"reflect"
	"time"

	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/jsonx/shape"
)

// A Topic declares an event type and its payload once, for the service that publishes it and for all that subscribe:
//
//	var OrderPlaced = mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}
//
// [Topic.New] makes an event to publish. [Topic.Subscriber] and [Topic.For] make a [Route] for a handler.
type Topic[T any] struct {
	Type          string // the event type, as in [Event]
	AggregateType string
	Codec         *Codec // encodes and decodes the payload, see [NewCodec] and [Raw]; default JSON
	// Retention is the least time for which every outbox keeps the topic's events, whatever its operators have set: at
	// least a minute, or [Forever]. It applies once a subscriber has started with it, and has no effect in a program
	// that only publishes. A lower value applies only after `jetmesh topics retain`, so that a rollback purges nothing.
	Retention time.Duration
}

// Forever is the [Topic].Retention of events that are never purged.
const Forever time.Duration = math.MaxInt64

// New returns an event of this topic with data as its payload, for outbox.Client.Publish. Set its IdempotencyKey,
// Headers or NotBefore as needed. If data cannot be encoded, the event has a PayloadErr, which Publish returns. So does
// an event whose JSON would lose a whole struct, because that exports none of its fields.
func (t Topic[T]) New(aggregateID string, data T) Event {
	e := Event{Type: t.Type, AggregateType: t.AggregateType, AggregateID: aggregateID}
	err := t.checkCodec()
	switch {
	case err != nil:
		e.PayloadErr = fmt.Errorf("mesh: %w", err)
		return e
	case t.Codec == nil:
		e.Payload, err = jsonfields.Marshal(&data) // by address, so that a MarshalJSON with a pointer receiver applies
	default:
		e.ContentType = t.Codec.contentType
		e.Payload, err = t.Codec.encode(&data)
	}
	if err != nil {
		e.Payload = nil
		e.PayloadErr = fmt.Errorf("mesh: encode the payload of %s: %w", t.Type, err)
	}
	return e
}

// Subscriber returns the route of a consumer that gets the topic's published events. The service registers it as a
// subscriber. From then on every outbox of the mesh delivers the topic's events to it, also those published while no
// process runs. Only an operator removes a subscriber. Its handler also gets the events of [Topic.For].
func (t Topic[T]) Subscriber(consumer string, from From) Route[T] {
	r := t.For(consumer)
	r.From = from
	r.subscribes = true
	r.retention = t.Retention
	return r
}

// For returns the route of the events that are written for one consumer, with [Route.New]. It registers no subscriber.
// Use it also to [Tap] a subscriber's copies.
func (t Topic[T]) For(consumer string) Route[T] {
	return Route[T]{Consumer: consumer, Type: t.Type, AggregateType: t.AggregateType, Codec: t.Codec, ofTopic: true}
}

// Decode returns the payload of an event of this topic, for a raw handler, a dead letter or a test. It fails if the
// event's content type is not the codec's, or if a field is missing as [Handle] describes. If a handler returns that error,
// the event is retried only for a missing field, or if the codec has asked for a retry; see [NewCodec].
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

// Shape describes the topic's payloads, for the checks of package contracttest.
func (t Topic[T]) Shape() shape.Writer {
	w := shape.Writer{Type: t.Type, AggregateType: t.AggregateType}
	if t.Codec == nil {
		return w.Of(reflect.TypeFor[T]())
	}
	w.ContentType = t.Codec.contentType
	w.Unknown = shape.Codec
	return w
}
