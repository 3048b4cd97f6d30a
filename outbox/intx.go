package outbox

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/commit"
	"jetmesh/internal/readcommitted"
)

// beginner is a pool or a connection.
type beginner interface {
	Begin(ctx context.Context) (pgx.Tx, error)
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
}

// wakeTimeout bounds the wake-up of the relay after a commit.
const wakeTimeout = time.Second

// InTx runs fn in a transaction: it commits if fn returns nil and rolls back otherwise.
// If ctx ends before COMMIT, the transaction is rolled back. COMMIT itself does not end with ctx, but is
// given up after 30 s: only then, or when the connection breaks, is it unknown whether it committed.
//
// After the commit it wakes the relay, if that sleeps; the notification stays out of the
// transaction, where notifying commits would queue behind one another. An error of that
// wake-up is not reported: the events are committed, and the relay looks by itself
// within its poll interval.
//
// If the database is read-only and db is a pool, the pool's connections are replaced, so that a later call finds the new primary.
func InTx(ctx context.Context, db beginner, fn func(tx pgx.Tx) error) error {
	return DefaultSchema.InTx(ctx, db, fn)
}

// InTx is [InTx] for this schema.
func (s Schema) InTx(ctx context.Context, db beginner, fn func(tx pgx.Tx) error) error {
	if err := s.check(); err != nil {
		return err
	}
	tx, err := db.Begin(ctx)
	if err != nil {
		return fmt.Errorf("outbox: begin transaction: %w", err)
	}
	var wrote bool
	if err := commit.Func(ctx, tx, func() error { return fn(&ownedTx{Tx: tx, wrote: &wrote}) }); err != nil {
		if pool, ok := db.(*pgxpool.Pool); ok {
			readcommitted.LeaveReadOnly(pool, err)
		}
		return err
	}
	if wrote {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wakeTimeout)
		defer cancel()
		db.Exec(ctx, s.sql(`select pg_notify($1, '') from {{schema}}.meta where relay_asleep`), s.channel())
	}
	return nil
}

// ownedTx is a transaction that [InTx] opened.
type ownedTx struct {
	pgx.Tx
	wrote *bool
}

// Begin opens a savepoint, in which a write is as quiet as outside.
func (tx *ownedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	nested, err := tx.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return &ownedTx{Tx: nested, wrote: tx.wrote}, nil
}
