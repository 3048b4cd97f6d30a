package outbox

import (
	"context"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// Publish adds events to the log of their topics in the caller's transaction. If, and only if, the transaction commits,
// the relay delivers a copy to each subscriber, including those that subscribe later. Publish takes one round trip and
// inserts one row for each event, whatever the number of subscribers.
//
// Make an event with [mesh.Topic.New], or by hand. It must have no consumer, and at most 63 headers. Each result's Row is
// the event in the log, whose status is pending or scheduled: only the subscribers' copies are handled.
//
// Published events have their own idempotency keys, apart from written events. A key is known for as long as the log
// keeps its event. If it belongs to an event of another type, aggregate or tenant, Publish returns a [*TakenError]. In all else it behaves as
// [Client.Write].
func (c Client[Tx]) Publish(ctx context.Context, tx Tx, events ...mesh.Event) ([]Written, error) {
	return c.writeTo(ctx, tx, topicLogTarget, events)
}

var topicLogTarget = &insertTarget{
	table: "topic_event", notice: store.PublishedNotice, rows: publishedRows, scheduledRows: scheduledPublishedRows,
	inserts:   insertsInto(insertTables{Events: "topic_event", Scheduled: "topic_scheduled"}),
	delivered: subscribers.LargestCopy,
}

// publishedRows and scheduledPublishedRows give the log's tables the columns of the outbox; see [scheduledRows].
const (
	publishedRows = `(select id, '' as consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id,
	max_retries, occurred_at, created_at, 'pending' as status, null::timestamptz as next_retry_at, ` + defaultDeliveryColumns + ` from {{schema}}.topic_event)`
	scheduledPublishedRows = `(select *, '' as consumer, 'scheduled' as status, not_before as next_retry_at, ` + defaultDeliveryColumns + ` from {{schema}}.topic_scheduled)`
)
