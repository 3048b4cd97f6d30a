package mesh

import "context"

// On makes a subscription for the JSON events that are written for the consumer.
//
// Deprecated: use [Handle] with a [Route].
//
//go:fix inline
func On[T any](consumer, eventType string, fn func(context.Context, Delivery[T]) error) Subscription {
	return Handle(Route[T]{Consumer: consumer, Type: eventType}, fn)
}

// Subscribe makes a subscriber of a topic.
//
// Deprecated: use [Handle] with [Topic.Subscriber].
//
//go:fix inline
func Subscribe[T any](consumer string, topic Topic[T], from From, fn func(context.Context, Delivery[T]) error) Subscription {
	return Handle(topic.Subscriber(consumer, from), fn)
}

// OnRaw makes a subscription whose handler gets the payload's bytes.
//
// Deprecated: use [Handle] with [RawRoute].
//
//go:fix inline
func OnRaw(consumer, eventType string, fn Handler) Subscription {
	return Handle(RawRoute(consumer, eventType), fn)
}

// SubscribeRaw makes a subscriber whose handler gets the payload's bytes.
//
// Deprecated: use [Handle] with [Topic.Subscriber] and the codec [Raw].
//
//go:fix inline
func SubscribeRaw(consumer, eventType string, from From, fn Handler) Subscription {
	return Handle(Topic[[]byte]{Type: eventType, Codec: Raw}.Subscriber(consumer, from), fn)
}

// OnTopic makes a subscription for the events of a topic that are written for the consumer.
//
// Deprecated: use [Handle] with [Topic.For].
//
//go:fix inline
func OnTopic[T any](consumer string, topic Topic[T], fn func(context.Context, Delivery[T]) error) Subscription {
	return Handle(topic.For(consumer), fn)
}

// OnBatch is [On] for a handler that takes a batch.
//
// Deprecated: use [HandleBatch] with a [Route].
//
//go:fix inline
func OnBatch[T any](consumer, eventType string, fn func(context.Context, Batch[T]) error) Subscription {
	return HandleBatch(Route[T]{Consumer: consumer, Type: eventType}, fn)
}

// OnTopicBatch is [OnTopic] for a handler that takes a batch.
//
// Deprecated: use [HandleBatch] with [Topic.For].
//
//go:fix inline
func OnTopicBatch[T any](consumer string, topic Topic[T], fn func(context.Context, Batch[T]) error) Subscription {
	return HandleBatch(topic.For(consumer), fn)
}

// SubscribeBatch is [Subscribe] for a handler that takes a batch.
//
// Deprecated: use [HandleBatch] with [Topic.Subscriber].
//
//go:fix inline
func SubscribeBatch[T any](consumer string, topic Topic[T], from From, fn func(context.Context, Batch[T]) error) Subscription {
	return HandleBatch(topic.Subscriber(consumer, from), fn)
}

// Event returns an event of this topic, or the error of encoding data.
//
// Deprecated: use [Topic.New].
func (t Topic[T]) Event(aggregateID string, data T) (Event, error) {
	return orPayloadErr(t.New(aggregateID, data))
}

// EventFor returns an event of this type for one consumer, or the error of encoding data.
//
// Deprecated: use [Topic.For] and [Route.New].
func (t Topic[T]) EventFor(consumer, aggregateID string, data T) (Event, error) {
	return orPayloadErr(t.For(consumer).New(aggregateID, data))
}

func orPayloadErr(e Event) (Event, error) {
	if e.PayloadErr != nil {
		return Event{}, e.PayloadErr
	}
	return e, nil
}
