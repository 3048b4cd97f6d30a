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
	table: "topic_event", notice: store.PublishedNotice, rows: store.PublishedRows, scheduledRows: store.ScheduledPublishedRows,
	inserts:   insertsInto(insertTables{Events: "topic_event", Scheduled: "topic_scheduled"}),
	delivered: subscribers.LargestCopy,
}
