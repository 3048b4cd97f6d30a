package outbox

import (
	"context"

	"jetmesh/internal/engine"
	"jetmesh/internal/outbox/readmodel"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// OnReset says how a subscriber's read model is emptied, so that `jetmesh topics rebuild --reset` needs no pause and no
// manual step. Give it to the mesh together with the consumer's handlers, which must all be made with [Handle] or
// [HandleBatch] on the client's database:
//
//	outbox.OnReset(box, "loyalty", func(ctx context.Context, tx pgx.Tx) error {
//		_, err := tx.Exec(ctx, `truncate member`)
//		return err
//	})
//
// One process calls empty, when no handler of the consumer runs in any. Its work commits together with the start of a
// new run. From then on no earlier copy of an event has an effect, and every outbox delivers its history again. If empty
// fails, nothing changes, and it is called again until the request is cancelled, or expires after 15 minutes. It may
// leave its transaction idle for a minute at most. Its lock_timeout is 250 ms, so that the read model's readers do not
// queue behind it for longer.
//
// A statement of empty fails where row-level security applies, since it could miss rows. Use truncate.
//
// Each of the consumer's handlers takes one more round trip.
func OnReset[Tx any](c Client[Tx], consumer string, empty func(ctx context.Context, tx Tx) error) mesh.Subscription {
	db := c.inbox()
	transact := func(ctx context.Context, fn func(anydriver.Conn, func() error) error) error {
		return db.Transact(ctx, func(tx Tx, conn anydriver.Conn) error { return fn(conn, func() error { return empty(ctx, tx) }) })
	}
	sub := db.Bind(engine.ReadModel(consumer, &readmodel.Model{Consumer: consumer, Schema: db.Schema, Database: db, Transact: transact}))
	if empty == nil {
		sub = sub.Invalid(&mesh.FieldError{Field: "empty", Reason: "of OnReset is nil: give the function that empties the read model"})
	}
	return sub
}
