package outbox

import (
	"cmp"
	"context"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/inbox"
	"jetmesh/outbox/internal/store"
)

// FirstDelivery notes a delivery in the caller's transaction, and reports whether the event is still to be handled. It
// gives the guarantee of [Handle] to a handler made with [mesh.Handle] whose library opens the
// transaction. It takes one round trip.
//
// Call it once, before the transaction's other work, with the delivery that the handler received. If first is false,
// change nothing and return nil. If any statement or the commit fails, return that error: the next attempt finds the
// note if the transaction did commit. If the event is running elsewhere, FirstDelivery waits for that transaction. It
// refuses the transaction of a handler made with [Handle], which already has the note.
//
// Never ignore a statement's error. Postgres then rolls back at COMMIT, and bun's pgdriver reports that as a success.
// Only [Handle], which commits by itself, can notice it.
//
// In a handler made with [mesh.HandleBatch], call [mesh.BatchDelivery.Fail] before the commit. It rolls tx back, so that
// the failed event keeps no note, and the other events run again. Once a note has committed, its event counts as handled.
//
// Its notes are those of Once, so a handler can change between the two. Moves, rebuilds and restored backups treat them
// alike. Unlike with Once, the wait for a connection counts against the subscription's Timeout, and above read
// committed, meeting a concurrent run costs an attempt.
//
// Deprecated: use [Handle] with a client from [NewORM], which begins the transaction and notes the event.
func FirstDelivery[T any](ctx context.Context, tx SQLTx, d mesh.Delivery[T]) (first bool, err error) {
	return FirstDeliveryIn(ctx, DefaultSchema, tx, d)
}

// FirstDeliveryIn is [FirstDelivery] for another schema.
//
// Deprecated: use [Handle] with a client from [NewORM] and [Client.WithSchema].
func FirstDeliveryIn[T any](ctx context.Context, s Schema, tx SQLTx, d mesh.Delivery[T]) (first bool, err error) {
	conn, err := anydriver.SQLTx(tx)
	if err != nil {
		return false, refuseTx(err.Error())
	}
	if err := cmp.Or(s.Check(), store.CheckUUID("id", d.ID)); err != nil {
		return false, err
	}
	if inbox.IsNoted(ctx, conn) { // the note would be found, and the handler would skip every event
		return false, refuseTx("was begun by Handle or OnceSQL, which has noted the event: remove the call of FirstDelivery")
	}
	note := inbox.Note{Schema: store.Schema(s), Subscription: d.Subscription, Event: &d.Event}
	xid, _, err := note.InsertSQL(ctx, conn)
	if err != nil {
		return false, note.Failed(s.explainMissing(err))
	}
	return xid != "", nil
}
