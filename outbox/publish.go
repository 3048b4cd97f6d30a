package outbox

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// Publish adds an event to the topic's log in the caller's transaction, with data as its payload. If, and only if,
// the transaction commits, the relay delivers a copy to each subscriber, including those that subscribe later; see
// [Subscribe]. Publish takes one round trip and inserts one row, whatever the number of subscribers.
//
// Errors, tracing and the relay's wake-up are those of [Write]. For a key, headers, NotBefore, raw bytes or several
// events, use [PublishEvents].
func Publish[T any](ctx context.Context, tx pgx.Tx, topic mesh.Topic[T], aggregateID string, data T) error {
	return PublishIn(ctx, DefaultSchema, tx, topic, aggregateID, data)
}

// PublishIn is [Publish] for another schema.
func PublishIn[T any](ctx context.Context, s Schema, tx pgx.Tx, topic mesh.Topic[T], aggregateID string, data T) error {
	e, err := topic.Event(aggregateID, data)
	if err == nil {
		_, err = s.PublishEvents(ctx, tx, e)
	}
	return err
}

// PublishSQL is [Publish] for a database/sql transaction; see [SQLTx].
func PublishSQL[T any](ctx context.Context, tx SQLTx, topic mesh.Topic[T], aggregateID string, data T) error {
	e, err := topic.Event(aggregateID, data)
	if err == nil {
		_, err = PublishEventsSQL(ctx, tx, e)
	}
	return err
}

// PublishEvents is [Publish] for events that the caller has made, with [mesh.Topic.Event] or by hand. They must have no
// consumer, and at most 63 headers. It takes one round trip, and otherwise behaves as [WriteMany]. Each result's Row
// is the event in the log, whose status is pending or scheduled: only the subscribers' copies are handled.
//
// Published events have their own idempotency keys, apart from written events. A key is known for as long as the log
// keeps its event. If it belongs to an event of another type, PublishEvents returns a [*TakenError].
func PublishEvents(ctx context.Context, tx pgx.Tx, events ...mesh.Event) ([]Written, error) {
	return DefaultSchema.PublishEvents(ctx, tx, events...)
}

// PublishEventsSQL is [PublishEvents] for a database/sql transaction.
func PublishEventsSQL(ctx context.Context, tx SQLTx, events ...mesh.Event) ([]Written, error) {
	return DefaultSchema.PublishEventsSQL(ctx, tx, events...)
}

// PublishEvents is [PublishEvents] for this schema.
func (s Schema) PublishEvents(ctx context.Context, tx pgx.Tx, events ...mesh.Event) ([]Written, error) {
	return s.writePgx(ctx, tx, topicLogTarget, events)
}

// PublishEventsSQL is [PublishEventsSQL] for this schema.
func (s Schema) PublishEventsSQL(ctx context.Context, tx SQLTx, events ...mesh.Event) ([]Written, error) {
	return s.writeSQL(ctx, tx, topicLogTarget, events)
}

var topicLogTarget = &insertTarget{
	table: "topic_event", notice: store.PublishedNotice, rows: publishedRows, scheduledRows: scheduledPublishedRows,
	// The extra condition lets Postgres infer the type of the consumer parameter, which the log does not use.
	one:  strings.Replace(rewriteForTopicLog(insertOne), "{{wake}}", "and $3::text = '' {{wake}}", 1),
	many: rewriteForTopicLog(insert), scheduled: rewriteForTopicLog(insertScheduled),
	delivered: subscribers.LargestCopy,
}

// rewriteForTopicLog rewrites an insert into the outbox for the log, whose tables lack the consumer. The log's seq is
// not returned, because it cannot be compared with an event's Sequence.
func rewriteForTopicLog(statement string) string {
	columns := strings.Replace(store.WrittenColumns, "consumer, ", "", 1)
	return strings.NewReplacer(
		"{{schema}}.outbox", "{{schema}}.topic_event",
		"{{schema}}.scheduled", "{{schema}}.topic_scheduled",
		store.WrittenColumns+", ord)", store.WrittenColumns+", ord)", // the column list of the driver's input stays unchanged
		store.WrittenColumns, columns,
		"$3::text, ", "",
		"id::text, seq,", "id::text, 0::bigint,",
	).Replace(statement)
}

// publishedRows and scheduledPublishedRows give the log's tables the columns of the outbox; see [scheduledRows].
const (
	publishedRows = `(select id, '' as consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id,
	max_retries, occurred_at, created_at, 'pending' as status, null::timestamptz as next_retry_at, ` + defaultDeliveryColumns + ` from {{schema}}.topic_event)`
	scheduledPublishedRows = `(select *, '' as consumer, 'scheduled' as status, not_before as next_retry_at, ` + defaultDeliveryColumns + ` from {{schema}}.topic_scheduled)`
)
