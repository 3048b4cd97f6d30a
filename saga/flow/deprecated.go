package flow

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/private/outboxaccess"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Start begins a flow in a pgx transaction.
//
// Deprecated: use [Runner.Start].
func Start[S any](ctx context.Context, tx pgx.Tx, def Definition[S], id string, data S) error {
	return New(outbox.New(nil).WithSchema(def.Schema), def).Start(ctx, tx, id, data)
}

// StartSQL begins a flow in any [outbox.SQLTx].
//
// Deprecated: use [Runner.Start].
func StartSQL[S any](ctx context.Context, tx outbox.SQLTx, def Definition[S], id string, data S) error {
	return New(outboxaccess.AnySQL().WithSchema(def.Schema), def).Start(ctx, tx, id, data)
}

// Get reads a flow. db may be a transaction.
//
// Deprecated: use [Runner.Get] or [Runner.GetTx].
func Get[S any](ctx context.Context, db outbox.Querier, def Definition[S], id string) (Flow[S], error) {
	return get[S](ctx, anydriver.PgxQuerier{DB: db}, cmp.Or(def.Schema, outbox.DefaultSchema), def, id, "")
}

// GetSQL reads a flow. db may be a *sql.DB or a transaction.
//
// Deprecated: use [Runner.Get] or [Runner.GetTx].
func GetSQL[S any](ctx context.Context, db outbox.SQLTx, def Definition[S], id string) (Flow[S], error) {
	return get[S](ctx, txOrPool(db), cmp.Or(def.Schema, outbox.DefaultSchema), def, id, "")
}

// Subscription runs the flows with pgx.
//
// Deprecated: use [Runner.Subscription].
func (d Definition[S]) Subscription(db outbox.Beginner) mesh.Subscription {
	return New(outbox.New(db).WithSchema(d.Schema), d).Subscription()
}

// Handle answers the request with pgx.
//
// Deprecated: use the function [Handle].
func (r Request[Q, R]) Handle(db outbox.Beginner, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Q]) (R, error)) mesh.Subscription {
	return Handle(outbox.New(db).WithSchema(r.Schema), r, fn)
}

// Handle carries out the undo with pgx.
//
// Deprecated: use [HandleUndo].
func (u Undo[Q]) Handle(db outbox.Beginner, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Q]) error) mesh.Subscription {
	return HandleUndo(outbox.New(db).WithSchema(u.Schema), u, fn)
}

// Reply answers a stored caller with pgx.
//
// Deprecated: use [Answer].
func (c Caller) Reply(ctx context.Context, tx pgx.Tx, data any) error {
	return sendReply(ctx, outbox.New(nil).WithSchema(c.Schema), tx, c, data)
}

// Refuse sends a refusal to a stored caller with pgx.
//
// Deprecated: use [Answer] with [Refused].
func (c Caller) Refuse(ctx context.Context, tx pgx.Tx, reason string) error {
	return sendRefusal(ctx, outbox.New(nil).WithSchema(c.Schema), tx, c, reason)
}

// SubscriptionSQL runs the flows with database/sql.
//
// Deprecated: use [Runner.Subscription].
func (d Definition[S]) SubscriptionSQL(db *sql.DB) mesh.Subscription {
	return New(outbox.NewSQL(db).WithSchema(d.Schema), d).Subscription()
}

// HandleSQL answers the request with database/sql.
//
// Deprecated: use the function [Handle].
func (r Request[Q, R]) HandleSQL(db *sql.DB, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[Q]) (R, error)) mesh.Subscription {
	return Handle(outbox.NewSQL(db).WithSchema(r.Schema), r, fn)
}

// HandleSQL carries out the undo with database/sql.
//
// Deprecated: use [HandleUndo].
func (u Undo[Q]) HandleSQL(db *sql.DB, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[Q]) error) mesh.Subscription {
	return HandleUndo(outbox.NewSQL(db).WithSchema(u.Schema), u, fn)
}

// ReplySQL answers a stored caller with database/sql.
//
// Deprecated: use [Answer].
func (c Caller) ReplySQL(ctx context.Context, tx outbox.SQLTx, data any) error {
	return sendReply(ctx, outboxaccess.AnySQL().WithSchema(c.Schema), tx, c, data)
}

// RefuseSQL sends a refusal to a stored caller with database/sql.
//
// Deprecated: use [Answer] with [Refused].
func (c Caller) RefuseSQL(ctx context.Context, tx outbox.SQLTx, reason string) error {
	return sendRefusal(ctx, outboxaccess.AnySQL().WithSchema(c.Schema), tx, c, reason)
}

// Reply answers the request or undo that a handler has received.
//
// Deprecated: use [CallerOf] and [Answer].
func Reply[Q any](ctx context.Context, tx pgx.Tx, d mesh.Delivery[Q], data any) error {
	return toCallerOf(d, func(c Caller) error { return c.Reply(ctx, tx, data) })
}

// Refuse is like [Reply], but sends a refusal.
//
// Deprecated: use [CallerOf] and [Answer] with [Refused].
func Refuse[Q any](ctx context.Context, tx pgx.Tx, d mesh.Delivery[Q], reason string) error {
	return toCallerOf(d, func(c Caller) error { return c.Refuse(ctx, tx, reason) })
}

func toCallerOf[Q any](d mesh.Delivery[Q], answer func(Caller) error) error {
	c, err := CallerOf(d)
	if err != nil {
		return err
	}
	return answer(c)
}

func txOrPool(db outbox.SQLTx) anydriver.SQL {
	if conn, err := anydriver.SQLTx(db); err == nil {
		return conn
	}
	return anydriver.SQL{DB: db}
}

// adoptCallbacks fills the runner's Done and Undone from the definition's deprecated fields. It returns an error if the
// definition has a function that would never run.
func (r *Runner[S, Tx]) adoptCallbacks() error {
	adopt := func(own *func(context.Context, Tx, Flow[S]) error, declared ...any) {
		for _, candidate := range declared {
			if fn, fits := candidate.(func(context.Context, Tx, Flow[S]) error); fits && *own == nil {
				*own = fn
			}
		}
	}
	d := r.Definition
	adopt(&r.Done, d.Done, d.DoneSQL)
	adopt(&r.Undone, d.Undone, d.UndoneSQL)
	switch {
	case r.Done == nil && d.DoneSQL != nil, r.Undone == nil && d.UndoneSQL != nil:
		return fmt.Errorf("flow: definition %q has DoneSQL or UndoneSQL: use SubscriptionSQL, or set Done and Undone of its Runner", d.Name)
	case r.Done == nil && d.Done != nil, r.Undone == nil && d.Undone != nil:
		return fmt.Errorf("flow: definition %q has Done or Undone: use Subscription, or set Done and Undone of its Runner", d.Name)
	}
	return nil
}
