package command

import (
	"context"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/private/outboxaccess"
	"jetmesh/outbox"
)

// EnqueueTx writes a command in a pgx transaction.
//
// Deprecated: use [Write].
//
//go:fix inline
func EnqueueTx(ctx context.Context, tx pgx.Tx, cmd Command) (Enqueued, error) {
	return Write(ctx, outbox.New(nil), tx, cmd)
}

// EnqueueTxIn is [EnqueueTx] for an outbox in another schema.
//
// Deprecated: use [Write].
//
//go:fix inline
func EnqueueTxIn(ctx context.Context, tx pgx.Tx, schema outbox.Schema, cmd Command) (Enqueued, error) {
	return Write(ctx, outbox.New(nil).WithSchema(schema), tx, cmd)
}

// EnqueueSQL writes a command in any [outbox.SQLTx].
//
// Deprecated: use [Write].
func EnqueueSQL(ctx context.Context, tx outbox.SQLTx, cmd Command) (Enqueued, error) {
	return Write(ctx, outboxaccess.AnySQL(), tx, cmd)
}

// EnqueueSQLIn is [EnqueueSQL] for an outbox in another schema.
//
// Deprecated: use [Write].
func EnqueueSQLIn(ctx context.Context, tx outbox.SQLTx, schema outbox.Schema, cmd Command) (Enqueued, error) {
	return Write(ctx, outboxaccess.AnySQL().WithSchema(schema), tx, cmd)
}
