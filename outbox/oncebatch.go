package outbox

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/inbox"
)

// OnceBatch is [Once] for a handler that takes a batch, see [mesh.OnBatch]. The batch has one transaction, and one
// statement for its inbox notes. fn gets only the events that have no note yet, and is not called if there are none.
// The notes and the grants are those of Once, so a subscription can change between the two forms in a rolling deploy.
//
// If fn fails an event with [mesh.BatchDelivery.Fail], the whole transaction is rolled back, so that the event leaves no
// effect. fn then runs again with the other events, which spend no attempt.
//
// The events are sorted by aggregate, and within an aggregate in stream order. So concurrent batches that lock their
// aggregates' rows in turn cannot deadlock.
//
// To write an event that names its cause, pass [mesh.BatchDelivery.Context] to [Write].
func OnceBatch[T any](db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return OnceBatchIn(DefaultSchema, db, consumer, eventType, fn)
}

// OnceBatchIn is [OnceBatch] for another schema.
func OnceBatchIn[T any](s Schema, db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	o := s.onceDB(db)
	return o.Bind(mesh.OnBatch(consumer, eventType, inbox.BatchHandler(o, fn)))
}

// OnceTopicBatch is [OnceTopic] for a handler that takes a batch, see [OnceBatch].
func OnceTopicBatch[T any](db Beginner, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return OnceTopicBatchIn(DefaultSchema, db, consumer, topic, fn)
}

// OnceTopicBatchIn is [OnceTopicBatch] for another schema.
func OnceTopicBatchIn[T any](s Schema, db Beginner, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	o := s.onceDB(db)
	return o.Bind(mesh.OnTopicBatch(consumer, topic, inbox.BatchHandler(o, fn)))
}

// SubscribeBatch is [Subscribe] for a handler that takes a batch, see [OnceBatch].
func SubscribeBatch[T any](db Beginner, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return SubscribeBatchIn(DefaultSchema, db, consumer, topic, from, fn)
}

// SubscribeBatchIn is [SubscribeBatch] for another schema.
func SubscribeBatchIn[T any](s Schema, db Beginner, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx pgx.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return OnceTopicBatchIn(s, db, consumer, topic, fn).Subscribed(sibling.Only, from)
}

// OnceBatchSQL is [OnceBatch] for database/sql, see [OnceSQL].
func OnceBatchSQL[T any](db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return OnceBatchSQLIn(DefaultSchema, db, consumer, eventType, fn)
}

// OnceBatchSQLIn is [OnceBatchSQL] for another schema.
func OnceBatchSQLIn[T any](s Schema, db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	o := s.onceSQLDB(db)
	return o.Bind(mesh.OnBatch(consumer, eventType, inbox.BatchHandler(o, fn)))
}

// OnceTopicBatchSQL is [OnceTopicBatch] for database/sql.
func OnceTopicBatchSQL[T any](db *sql.DB, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return OnceTopicBatchSQLIn(DefaultSchema, db, consumer, topic, fn)
}

// OnceTopicBatchSQLIn is [OnceTopicBatchSQL] for another schema.
func OnceTopicBatchSQLIn[T any](s Schema, db *sql.DB, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	o := s.onceSQLDB(db)
	return o.Bind(mesh.OnTopicBatch(consumer, topic, inbox.BatchHandler(o, fn)))
}

// SubscribeBatchSQL is [SubscribeBatch] for database/sql.
func SubscribeBatchSQL[T any](db *sql.DB, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return SubscribeBatchSQLIn(DefaultSchema, db, consumer, topic, from, fn)
}

// SubscribeBatchSQLIn is [SubscribeBatchSQL] for another schema.
func SubscribeBatchSQLIn[T any](s Schema, db *sql.DB, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx *sql.Tx, b mesh.Batch[T]) error) mesh.Subscription {
	return OnceTopicBatchSQLIn(s, db, consumer, topic, fn).Subscribed(sibling.Only, from)
}
