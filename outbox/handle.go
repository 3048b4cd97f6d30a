package outbox

import (
	"context"

	"jetmesh/internal/outbox/inbox"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// Handle makes a subscription whose handler has its effect in the client's database exactly once. fn's work in tx,
// including the events that it writes, commits together with an inbox note that the event was handled. If the note
// exists, any further delivery succeeds without calling fn. Effects outside tx have no such guarantee. The database needs
// the schema for its inbox, but need not be the writer's.
//
// A note identifies an action by subscription, consumer, event type, aggregate and idempotency key. Without a key,
// the event's id stands in for it. So an action that was written to two outboxes has one effect. Notes belong to the subscription's name, so a
// renamed subscription starts without any; [Operator.Move] (jetmesh subs move) copies them. Notes are kept for
// [RelayConfig].InboxRetention, longer than the events. They are the same for every driver, and for [HandleBatch].
//
// The attempt fails, and everything including the note is rolled back, if fn returns an error or panics, if the
// transaction cannot commit, or if it does not reach COMMIT within the subscription's Timeout. [mesh.Permanent] and
// [mesh.RetryAfter] work as usual. If the reply to a commit is lost, the next attempt finds the note and succeeds.
//
// If one event runs twice at the same time, the second run waits for the first, which costs no attempt unless the first
// hangs past its Timeout in the same process. It then succeeds
// without calling fn, or calls fn if the first run rolled back. The transaction has the database's default
// isolation level.
//
// fn must not end tx itself. If it commits and then fails or panics, the event is exhausted at once: its note is
// committed, so a retry would not call fn. A replay fails for the same reason.
//
// Each running handler holds one connection. Waiting for a connection costs no attempt and does not count against
// Timeout, also while Postgres is down; a wait of more than 5 s is logged. On a *pgxpool.Pool, Handle adds two round
// trips per event: BEGIN with the note, and COMMIT. With database/sql or an ORM it adds four, one of which finds a
// failed transaction that the driver would report as committed.
func Handle[Tx, T any](c Client[Tx], route mesh.Route[T], fn func(ctx context.Context, tx Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	db := c.inbox()
	return db.Bind(mesh.Handle(route, inbox.Handler(db, withBefore(c, fn)))).Invalid(c.invalid)
}

// HandleBatch is [Handle] for a handler that takes a batch; see [mesh.HandleBatch]. The batch has one transaction, and
// one statement for its inbox notes. fn gets only the events that have no note yet, and is not called if there are none.
// The notes and the grants are those of Handle, so a subscription can change between the two in a rolling deploy.
//
// If fn fails an event with [mesh.BatchDelivery.Fail], the whole transaction is rolled back, so that the event leaves no
// effect. fn then runs again with the other events, which spend no attempt.
//
// The events are sorted by aggregate, and within an aggregate in stream order. So concurrent batches that lock their
// aggregates' rows in turn cannot deadlock.
//
// To write an event that names its cause and gets its headers, pass [mesh.BatchDelivery.Context] to [Client.Write].
func HandleBatch[Tx, T any](c Client[Tx], route mesh.Route[T], fn func(ctx context.Context, tx Tx, b mesh.Batch[T]) error) mesh.Subscription {
	db := c.inbox()
	sub := db.Bind(mesh.HandleBatch(route, inbox.BatchHandler(db, fn))).Invalid(c.invalid)
	if c.before != nil {
		return sub.Invalid(errBatchWithBefore(route.Consumer))
	}
	return sub
}

func (c Client[Tx]) inbox() *inbox.DB[Tx] {
	return &inbox.DB[Tx]{Schema: store.Schema(c.schema), Pool: c.pool, Home: c.database(), Begin: c.begin, Turn: c.turn, Explain: store.Schema(c.schema).ExplainMissing, Before: c.runBefore}
}
