package mesh

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"jetmesh/internal/jsonx/jsonfields"
)

// A Route says which events a handler gets, and how their payloads become a T. Make one with [Topic.Subscriber] or
// [Topic.For]. Without a topic, use [RawRoute], or set the fields:
//
//	mesh.Route[Order]{Consumer: "mail", Type: "order.placed"}
//
// An event that does not decode is exhausted at once, unless it only lacks a field; see [Handle]. So is an event whose
// content type is not its topic's. A route with neither a topic nor a codec reads JSON under any content type.
type Route[T any] struct {
	Consumer      string
	Type          string // the event type, or [AnyType]
	AggregateType string // only for [Route.New]
	Codec         *Codec // default JSON
	From          From   // if set, the consumer subscribes to the published events of Type; see [Topic.Subscriber]

	ofTopic    bool
	subscribes bool // even if From is not set, which is then an error
	retention  time.Duration
}

// RawRoute returns the route of a handler that gets the payload's bytes, whatever their content type. The event type
// may be [AnyType].
func RawRoute(consumer, eventType string) Route[[]byte] {
	return Route[[]byte]{Consumer: consumer, Type: eventType, Codec: Raw}
}

// New is [Topic.New] for an event that only the route's consumer gets. Pass it to outbox.Client.Write.
func (r Route[T]) New(aggregateID string, data T) Event {
	e := r.topic().New(aggregateID, data)
	e.Consumer = r.Consumer
	return e
}

func (r Route[T]) topic() Topic[T] {
	return Topic[T]{Type: r.Type, AggregateType: r.AggregateType, Codec: r.Codec}
}

// Handle makes a subscription whose handler runs at least once for each event of the route; see [Handler]. Give it to
// service.Run or [Mesh.Handle]. For an effect in Postgres that happens exactly once, use outbox.Handle.
//
// A JSON payload must have each field of T, at any depth, except pointers and fields with omitempty or omitzero. A field
// whose value is null is present, but null has none of a struct's fields. If a field is missing, fn does not run, and the
// attempt fails with [CodeUndecodable] and the field's name. The event is retried, so a deploy that makes the field
// optional heals it. A type with its own UnmarshalJSON checks its fields itself.
//
// Fields of the payload that T does not have are ignored, so that writers may add some; see also [Payloads].
func Handle[T any](route Route[T], fn func(context.Context, Delivery[T]) error) Subscription {
	b := Binding{Consumer: route.Consumer, Type: route.Type, From: route.From, Retention: route.retention, Handler: route.decoding(fn)}
	if route.Codec != Raw {
		b.Payload = reflect.TypeFor[T]()
		b.Codec = route.Codec
	}
	errs := []error{checkConsumer(route.Consumer), route.topic().checkCodec()}
	if route.Type != AnyType {
		errs = append(errs, checkType("eventType", route.Type))
	}
	if fn == nil {
		errs = append(errs, fieldErrorf("handler", "for %s %s is nil", route.Consumer, route.Type))
	}
	if route.subscribes || route.From != (From{}) {
		errs = append(errs, route.From.Validate(route.Consumer, route.Type))
		if route.retention != 0 && route.retention < time.Minute {
			errs = append(errs, fieldErrorf("retention", "of topic %s must be at least 1m, or mesh.Forever, not %s", route.Type, route.retention))
		}
		if route.Type == AnyType {
			errs = append(errs, fieldErrorf("eventType", "of subscriber %s must not be AnyType: subscribe to each type by name", route.Consumer))
		}
	}
	b.Err = errors.Join(errs...)
	return Subscription{Name: route.Consumer, Binding: b}
}

// decoding returns a handler that decodes the payload and calls fn.
func (r Route[T]) decoding(fn func(context.Context, Delivery[T]) error) Handler {
	if raw, ok := any(fn).(func(context.Context, Delivery[[]byte]) error); ok && raw != nil && r.Codec == Raw {
		return raw
	}
	return func(ctx context.Context, raw Delivery[[]byte]) error {
		d := Delivery[T]{Event: raw.Event, Subscription: raw.Subscription, Attempt: raw.Attempt, MaxAttempts: raw.MaxAttempts, Redelivered: raw.Redelivered, Call: raw.Call}
		var err error
		if d.Data, err = r.decode(raw); err != nil {
			if err := raw.Call.Undecodable(Undecodable(d.Data, err)); err != nil {
				return err
			}
		}
		return fn(ctx, d)
	}
}

func (r Route[T]) decode(raw Delivery[[]byte]) (data T, err error) {
	if r.ofTopic || r.Codec != nil {
		err = r.topic().decode(raw.Call.Payloads(), &raw.Event, &data)
	} else if err = raw.Call.Payloads().decode(&raw.Event, raw.Data, &data); err != nil && !jsonfields.IsIncomplete(err) {
		if mismatch := r.Codec.checkContentType(raw.ContentType); mismatch != nil { // it only explains the failure
			err = fmt.Errorf("%w; %w", err, mismatch)
		}
	}
	return data, err
}
