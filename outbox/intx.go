package outbox

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/pg/lazytx"
	"jetmesh/internal/pg/readcommitted"
)

// wakeTimeout bounds the wake-up of the relay after a commit. wakeAfterCommit has the same limit.
const wakeTimeout = time.Second

// InTx runs fn in a transaction: it commits if fn returns nil and rolls back otherwise.
// If ctx ends before COMMIT, the transaction is rolled back. COMMIT itself does not end with ctx, but is
// given up after 30 s: only then, or when the connection breaks, is it unknown whether it committed.
//
// After the commit it wakes the relay of each schema that fn wrote to, if that sleeps; the notification stays out of the
// transaction, where notifying commits would queue behind one another. An error of that
// wake-up is not reported: the events are committed, and the relay looks by itself
// within its poll interval.
//
// On a *pgxpool.Pool, InTx adds one round trip to those of fn: BEGIN travels with fn's first statement, and the wake-up with
// COMMIT. So now() is the time of that statement, and that statement reports a broken connection. See docs/transactions.md.
//
// If the database is read-only and db is a pool, the pool's connections are replaced, so that a later call finds the new primary.
func InTx(ctx context.Context, db Beginner, fn func(tx pgx.Tx) error) error {
	return DefaultSchema.InTx(ctx, db, fn)
}

// InTx is [InTx] for this schema.
func (s Schema) InTx(ctx context.Context, db Beginner, fn func(tx pgx.Tx) error) error {
	if err := s.Check(); err != nil {
		return err
	}
	tx, err := beginOn(ctx, db)
	if err != nil {
		return fmt.Errorf("outbox: begin transaction: %w", err)
	}
	return runTx(ctx, db, tx, fn)
}

// runTx is [InTx] for a transaction that was begun on db.
func runTx(ctx context.Context, db Beginner, tx pgx.Tx, fn func(tx pgx.Tx) error) error {
	var wrote []Schema
	own, wakesWithCommit := tx.(*lazytx.Tx)
	err := lazytx.Func(ctx, tx, func() error {
		err := fn(&ownedTx{Tx: tx, wrote: &wrote})
		if len(wrote) > 0 && wakesWithCommit {
			own.AfterCommit(wakeAfterCommit(wrote))
		}
		return err
	})
	if err != nil {
		if pool, ok := db.(*pgxpool.Pool); ok {
			readcommitted.LeaveReadOnly(pool, err)
		}
		return err
	}
	if len(wrote) > 0 && !wakesWithCommit {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wakeTimeout)
		defer cancel()
		for _, s := range wrote {
			db.Exec(ctx, s.SQL(wakeRelay), s.channel())
		}
	}
	return nil
}

// beginOn saves round trips on the types of pgx. Any other type may do more in its Begin, such as setting a role.
func beginOn(ctx context.Context, db Beginner) (pgx.Tx, error) {
	switch db := db.(type) {
	case *pgxpool.Pool:
		return lazytx.OnPool(ctx, db)
	case *pgxpool.Conn:
		return lazytx.OnConn(ctx, db.Conn())
	case *pgx.Conn:
		return lazytx.OnConn(ctx, db)
	}
	return db.Begin(ctx)
}

// wakeAfterCommit waits only briefly for a lock, such as a migration's on meta: the answer to COMMIT waits with it.
func wakeAfterCommit(schemas []Schema) string {
	sql := `set local lock_timeout = '1s'`
	for _, s := range schemas {
		sql += s.SQL(`; select pg_notify('` + s.channel() + `', '') from {{schema}}.meta where relay_asleep`)
	}
	return sql
}

// ownedTx is a transaction that [InTx] opened.
type ownedTx struct {
	pgx.Tx
	wrote *[]Schema
}

// Begin opens a savepoint, in which a write is as quiet as outside.
func (tx *ownedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	nested, err := tx.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return &ownedTx{Tx: nested, wrote: tx.wrote}, nil
}
