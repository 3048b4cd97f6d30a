package outbox

import (
	"context"
	"database/sql"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
)

// OnceIn makes a handler for pgx in another schema.
//
// Deprecated: use [Handle] with [New], [Client.WithSchema] and a [mesh.Route].
func OnceIn[T any](s Schema, db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return Handle(New(db).in(s), mesh.Route[T]{Consumer: consumer, Type: eventType}, fn)
}

// OnceSQL makes a handler for database/sql.
//
// Deprecated: use [Handle] with [NewSQL] and a [mesh.Route].
//
//go:fix inline
func OnceSQL[T any](db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return Handle(NewSQL(db), mesh.Route[T]{Consumer: consumer, Type: eventType}, fn)
}

// OnceSQLIn makes a handler for database/sql in another schema.
//
// Deprecated: use [Handle] with [NewSQL], [Client.WithSchema] and a [mesh.Route].
func OnceSQLIn[T any](s Schema, db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return Handle(NewSQL(db).in(s), mesh.Route[T]{Consumer: consumer, Type: eventType}, fn)
}

// OnceBatch makes a handler of batches for pgx.
//
// Deprecated: use [HandleBatch] with [New] and a [mesh.Route].
//
//go:fix inline
func OnceBatch[T any](db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(New(db), mesh.Route[T]{Consumer: consumer, Type: eventType}, fn)
}

// OnceBatchIn makes a handler of batches for pgx in another schema.
//
// Deprecated: use [HandleBatch] with [New], [Client.WithSchema] and a [mesh.Route].
func OnceBatchIn[T any](s Schema, db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(New(db).in(s), mesh.Route[T]{Consumer: consumer, Type: eventType}, fn)
}

// OnceBatchSQL makes a handler of batches for database/sql.
//
// Deprecated: use [HandleBatch] with [NewSQL] and a [mesh.Route].
//
//go:fix inline
func OnceBatchSQL[T any](db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(NewSQL(db), mesh.Route[T]{Consumer: consumer, Type: eventType}, fn)
}

// OnceBatchSQLIn makes a handler of batches for database/sql in another schema.
//
// Deprecated: use [HandleBatch] with [NewSQL], [Client.WithSchema] and a [mesh.Route].
func OnceBatchSQLIn[T any](s Schema, db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(NewSQL(db).in(s), mesh.Route[T]{Consumer: consumer, Type: eventType}, fn)
}

// OnceTopic makes a handler for pgx.
//
// Deprecated: use [Handle] with [New] and [mesh.Topic.For].
//
//go:fix inline
func OnceTopic[T any](db Beginner, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return Handle(New(db), topic.For(consumer), fn)
}

// OnceTopicIn makes a handler for pgx in another schema.
//
// Deprecated: use [Handle] with [New], [Client.WithSchema] and [mesh.Topic.For].
func OnceTopicIn[T any](s Schema, db Beginner, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return Handle(New(db).in(s), topic.For(consumer), fn)
}

// OnceTopicSQL makes a handler for database/sql.
//
// Deprecated: use [Handle] with [NewSQL] and [mesh.Topic.For].
//
//go:fix inline
func OnceTopicSQL[T any](db *sql.DB, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return Handle(NewSQL(db), topic.For(consumer), fn)
}

// OnceTopicSQLIn makes a handler for database/sql in another schema.
//
// Deprecated: use [Handle] with [NewSQL], [Client.WithSchema] and [mesh.Topic.For].
func OnceTopicSQLIn[T any](s Schema, db *sql.DB, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return Handle(NewSQL(db).in(s), topic.For(consumer), fn)
}

// OnceTopicBatch makes a handler of batches for pgx.
//
// Deprecated: use [HandleBatch] with [New] and [mesh.Topic.For].
//
//go:fix inline
func OnceTopicBatch[T any](db Beginner, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(New(db), topic.For(consumer), fn)
}

// OnceTopicBatchIn makes a handler of batches for pgx in another schema.
//
// Deprecated: use [HandleBatch] with [New], [Client.WithSchema] and [mesh.Topic.For].
func OnceTopicBatchIn[T any](s Schema, db Beginner, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(New(db).in(s), topic.For(consumer), fn)
}

// OnceTopicBatchSQL makes a handler of batches for database/sql.
//
// Deprecated: use [HandleBatch] with [NewSQL] and [mesh.Topic.For].
//
//go:fix inline
func OnceTopicBatchSQL[T any](db *sql.DB, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(NewSQL(db), topic.For(consumer), fn)
}

// OnceTopicBatchSQLIn makes a handler of batches for database/sql in another schema.
//
// Deprecated: use [HandleBatch] with [NewSQL], [Client.WithSchema] and [mesh.Topic.For].
func OnceTopicBatchSQLIn[T any](s Schema, db *sql.DB, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(NewSQL(db).in(s), topic.For(consumer), fn)
}

// SubscribeIn makes a subscriber for pgx in another schema.
//
// Deprecated: use [Handle] with [New], [Client.WithSchema] and [mesh.Topic.Subscriber].
func SubscribeIn[T any](s Schema, db Beginner, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return Handle(New(db).in(s), topic.Subscriber(consumer, from), fn)
}

// SubscribeSQL makes a subscriber for database/sql.
//
// Deprecated: use [Handle] with [NewSQL] and [mesh.Topic.Subscriber].
//
//go:fix inline
func SubscribeSQL[T any](db *sql.DB, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return Handle(NewSQL(db), topic.Subscriber(consumer, from), fn)
}

// SubscribeSQLIn makes a subscriber for database/sql in another schema.
//
// Deprecated: use [Handle] with [NewSQL], [Client.WithSchema] and [mesh.Topic.Subscriber].
func SubscribeSQLIn[T any](s Schema, db *sql.DB, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return Handle(NewSQL(db).in(s), topic.Subscriber(consumer, from), fn)
}

// SubscribeBatch makes a subscriber of batches for pgx.
//
// Deprecated: use [HandleBatch] with [New] and [mesh.Topic.Subscriber].
//
//go:fix inline
func SubscribeBatch[T any](db Beginner, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(New(db), topic.Subscriber(consumer, from), fn)
}

// SubscribeBatchIn makes a subscriber of batches for pgx in another schema.
//
// Deprecated: use [HandleBatch] with [New], [Client.WithSchema] and [mesh.Topic.Subscriber].
func SubscribeBatchIn[T any](s Schema, db Beginner, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(New(db).in(s), topic.Subscriber(consumer, from), fn)
}

// SubscribeBatchSQL makes a subscriber of batches for database/sql.
//
// Deprecated: use [HandleBatch] with [NewSQL] and [mesh.Topic.Subscriber].
//
//go:fix inline
func SubscribeBatchSQL[T any](db *sql.DB, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(NewSQL(db), topic.Subscriber(consumer, from), fn)
}

// SubscribeBatchSQLIn makes a subscriber of batches for database/sql in another schema.
//
// Deprecated: use [HandleBatch] with [NewSQL], [Client.WithSchema] and [mesh.Topic.Subscriber].
func SubscribeBatchSQLIn[T any](s Schema, db *sql.DB, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return HandleBatch(NewSQL(db).in(s), topic.Subscriber(consumer, from), fn)
}

// OnceRaw makes a raw handler for pgx.
//
// Deprecated: use [Handle] with [New] and [mesh.RawRoute].
//
//go:fix inline
func OnceRaw(db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	return Handle(New(db), mesh.RawRoute(consumer, eventType), fn)
}

// OnceRaw makes a raw handler for pgx in another schema.
//
// Deprecated: use [Handle] with [New], [Client.WithSchema] and [mesh.RawRoute].
func (s Schema) OnceRaw(db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	return Handle(New(db).in(s), mesh.RawRoute(consumer, eventType), fn)
}

// OnceRawSQL makes a raw handler for database/sql.
//
// Deprecated: use [Handle] with [NewSQL] and [mesh.RawRoute].
//
//go:fix inline
func OnceRawSQL(db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	return Handle(NewSQL(db), mesh.RawRoute(consumer, eventType), fn)
}

// OnceRawSQL makes a raw handler for database/sql in another schema.
//
// Deprecated: use [Handle] with [NewSQL], [Client.WithSchema] and [mesh.RawRoute].
func (s Schema) OnceRawSQL(db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	return Handle(NewSQL(db).in(s), mesh.RawRoute(consumer, eventType), fn)
}

// SubscribeRaw makes a raw subscriber for pgx.
//
// Deprecated: use [Handle] with [New] and a subscriber with the codec [mesh.Raw].
//
//go:fix inline
func SubscribeRaw(db Beginner, consumer, eventType string, from mesh.From, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	return Handle(New(db), mesh.Topic[[]byte]{Type: eventType, Codec: mesh.Raw}.Subscriber(consumer, from), fn)
}

// SubscribeRaw makes a raw subscriber for pgx in another schema.
//
// Deprecated: use [Handle] with [New], [Client.WithSchema] and a subscriber with the codec [mesh.Raw].
func (s Schema) SubscribeRaw(db Beginner, consumer, eventType string, from mesh.From, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	return Handle(New(db).in(s), mesh.Topic[[]byte]{Type: eventType, Codec: mesh.Raw}.Subscriber(consumer, from), fn)
}

// WriteMany writes several events.
//
// Deprecated: use [Client.Write].
//
//go:fix inline
func WriteMany(ctx context.Context, tx pgx.Tx, events []mesh.Event) ([]Written, error) {
	return New(nil).Write(ctx, tx, events...)
}

// WriteMany is [WriteMany] for this schema.
//
// Deprecated: use [Client.Write] with [Client.WithSchema].
func (s Schema) WriteMany(ctx context.Context, tx pgx.Tx, events []mesh.Event) ([]Written, error) {
	return New(nil).in(s).Write(ctx, tx, events...)
}

// WriteSQL writes an event in a transaction of database/sql.
//
// Deprecated: use [Client.Write] with [NewSQL].
func WriteSQL(ctx context.Context, tx *sql.Tx, event mesh.Event) (Written, error) {
	return singleResult(NewSQL(nil).Write(ctx, tx, event))
}

// WriteSQL is [WriteSQL] for this schema.
//
// Deprecated: use [Client.Write] with [Client.WithSchema].
func (s Schema) WriteSQL(ctx context.Context, tx *sql.Tx, event mesh.Event) (Written, error) {
	return singleResult(NewSQL(nil).in(s).Write(ctx, tx, event))
}

// WriteManySQL writes several events in a transaction of database/sql.
//
// Deprecated: use [Client.Write] with [NewSQL].
//
//go:fix inline
func WriteManySQL(ctx context.Context, tx *sql.Tx, events []mesh.Event) ([]Written, error) {
	return NewSQL(nil).Write(ctx, tx, events...)
}

// WriteManySQL is [WriteManySQL] for this schema.
//
// Deprecated: use [Client.Write] with [Client.WithSchema].
func (s Schema) WriteManySQL(ctx context.Context, tx *sql.Tx, events []mesh.Event) ([]Written, error) {
	return NewSQL(nil).in(s).Write(ctx, tx, events...)
}

// WriteEventsSQL writes events in any [SQLTx].
//
// Deprecated: use [Client.Write] with [NewSQL] or [NewORM].
func WriteEventsSQL(ctx context.Context, tx SQLTx, events ...mesh.Event) ([]Written, error) {
	return anySQL.Write(ctx, tx, events...)
}

// WriteEventsSQL is [WriteEventsSQL] for this schema.
//
// Deprecated: use [Client.Write] with [Client.WithSchema].
func (s Schema) WriteEventsSQL(ctx context.Context, tx SQLTx, events ...mesh.Event) ([]Written, error) {
	return anySQL.in(s).Write(ctx, tx, events...)
}

// PublishEvents publishes events that the caller has made.
//
// Deprecated: use [Client.Publish].
//
//go:fix inline
func PublishEvents(ctx context.Context, tx pgx.Tx, events ...mesh.Event) ([]Written, error) {
	return New(nil).Publish(ctx, tx, events...)
}

// PublishEvents is [PublishEvents] for this schema.
//
// Deprecated: use [Client.Publish] with [Client.WithSchema].
func (s Schema) PublishEvents(ctx context.Context, tx pgx.Tx, events ...mesh.Event) ([]Written, error) {
	return New(nil).in(s).Publish(ctx, tx, events...)
}

// PublishEventsSQL publishes events in any [SQLTx].
//
// Deprecated: use [Client.Publish] with [NewSQL] or [NewORM].
func PublishEventsSQL(ctx context.Context, tx SQLTx, events ...mesh.Event) ([]Written, error) {
	return anySQL.Publish(ctx, tx, events...)
}

// PublishEventsSQL is [PublishEventsSQL] for this schema.
//
// Deprecated: use [Client.Publish] with [Client.WithSchema].
func (s Schema) PublishEventsSQL(ctx context.Context, tx SQLTx, events ...mesh.Event) ([]Written, error) {
	return anySQL.in(s).Publish(ctx, tx, events...)
}

// RescheduleSQL gives a scheduled event another time, in any [SQLTx].
//
// Deprecated: use [Client.Reschedule] with [NewSQL] or [NewORM].
func RescheduleSQL(ctx context.Context, tx SQLTx, idOrKey string, notBefore time.Time) error {
	return anySQL.Reschedule(ctx, tx, idOrKey, notBefore)
}

// RescheduleSQL is [RescheduleSQL] for this schema.
//
// Deprecated: use [Client.Reschedule] with [Client.WithSchema].
func (s Schema) RescheduleSQL(ctx context.Context, tx SQLTx, idOrKey string, notBefore time.Time) error {
	return anySQL.in(s).Reschedule(ctx, tx, idOrKey, notBefore)
}

// CancelSQL deletes a scheduled event, in any [SQLTx].
//
// Deprecated: use [Client.Cancel] with [NewSQL] or [NewORM].
func CancelSQL(ctx context.Context, tx SQLTx, idOrKey string) error {
	return anySQL.Cancel(ctx, tx, idOrKey)
}

// CancelSQL is [CancelSQL] for this schema.
//
// Deprecated: use [Client.Cancel] with [Client.WithSchema].
func (s Schema) CancelSQL(ctx context.Context, tx SQLTx, idOrKey string) error {
	return anySQL.in(s).Cancel(ctx, tx, idOrKey)
}

// Write is [Write] for this schema.
//
// Deprecated: use [Client.Write] with [Client.WithSchema].
func (s Schema) Write(ctx context.Context, tx pgx.Tx, event mesh.Event) (Written, error) {
	return singleResult(New(nil).in(s).Write(ctx, tx, event))
}

// InTx is [InTx] for this schema.
//
// Deprecated: use [Client.InTx] with [Client.WithSchema].
func (s Schema) InTx(ctx context.Context, db Beginner, fn func(tx pgx.Tx) error) error {
	return New(db).in(s).run(ctx, fn)
}

// PublishIn is [Publish] for another schema.
//
// Deprecated: use [Client.Publish] with [Client.WithSchema].
func PublishIn[T any](ctx context.Context, s Schema, tx pgx.Tx, topic mesh.Topic[T], aggregateID string, data T) error {
	return New(nil).in(s).publishOne(ctx, tx, topic.New(aggregateID, data))
}

// PublishSQL is [Publish] for any [SQLTx].
//
// Deprecated: use [Client.Publish] with [NewSQL] or [NewORM].
func PublishSQL[T any](ctx context.Context, tx SQLTx, topic mesh.Topic[T], aggregateID string, data T) error {
	return anySQL.publishOne(ctx, tx, topic.New(aggregateID, data))
}

// Reschedule gives a scheduled event another time.
//
// Deprecated: use [Client.Reschedule], or [Schema.Reschedule] without a transaction.
//
//go:fix inline
func Reschedule(ctx context.Context, db Querier, idOrKey string, notBefore time.Time) error {
	return DefaultSchema.Reschedule(ctx, db, idOrKey, notBefore)
}

// Cancel deletes a scheduled event.
//
// Deprecated: use [Client.Cancel], or [Schema.Cancel] without a transaction.
//
//go:fix inline
func Cancel(ctx context.Context, db Querier, idOrKey string) error {
	return DefaultSchema.Cancel(ctx, db, idOrKey)
}

var anySQL = NewORM(nil, func(tx SQLTx) SQLTx { return tx })
