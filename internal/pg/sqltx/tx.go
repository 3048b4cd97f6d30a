package sqltx

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/lazytx"
)

// A Tx is an open transaction, which its user sees as a T. End it with Run or Rollback.
type Tx[T any] struct {
	Conn anydriver.SQL

	value     T
	end       driver.Tx
	held      *sql.Conn // nil if an ORM hides the connection
	interrupt context.CancelFunc
	xid       string
	committed bool
}

// SetID records the transaction's id, unless xid is empty.
func (t *Tx[T]) SetID(xid string) { t.xid = cmp.Or(xid, t.xid) }

// Run calls fn and commits. It rolls back if fn fails or panics, or if ctx ends before COMMIT. If a statement had failed
// and fn returns nil, the error is [pgx.ErrTxCommitRollback].
func (t *Tx[T]) Run(ctx context.Context, fn func(T) error) error {
	defer t.release()
	err := lazytx.Func(ctx, ender[T]{t}, func() error {
		if t.held == nil { // GORM runs statements with the context of Begin
			defer context.AfterFunc(ctx, t.interrupt)()
		}
		return fn(t.value)
	})
	if errors.Is(err, context.Canceled) && ctx.Err() != nil && !errors.Is(err, ctx.Err()) { // the interruption hides a deadline
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	if t.held != nil && anydriver.SQLState(err) == pgerrcode.ReadOnlySQLTransaction { // only a new session finds the new primary
		anydriver.Discard(t.held)
	}
	return err
}

// Rollback ends a transaction that was not run.
func (t *Tx[T]) Rollback(ctx context.Context) error {
	defer t.release()
	return ender[T]{t}.Rollback(ctx)
}

func (t *Tx[T]) release() {
	t.interrupt()
	if t.held != nil {
		_ = t.held.Close() // fails only if the connection was discarded
	}
}

// An ender ends a transaction within a context's time, and keeps its connection.
type ender[T any] struct{ *Tx[T] }

// Commit asks Postgres afterwards whether the transaction has committed, if it has the connection and the id. Otherwise
// it asks beforehand whether a statement has failed, which also fails if rows are left open.
func (e ender[T]) Commit(ctx context.Context) error {
	defer context.AfterFunc(ctx, e.interrupt)()
	confirms := e.held != nil && e.xid != ""
	if !confirms {
		hasID, err := e.Conn.Exec(ctx, `select 1 where pg_current_xact_id_if_assigned() is not null`)
		if anydriver.SQLState(err) == pgerrcode.InFailedSQLTransaction {
			return pgx.ErrTxCommitRollback
		}
		if err == nil && hasID == 0 && e.xid != "" { // a statement has ended it
			err = sql.ErrTxDone
		}
		if err != nil {
			return fmt.Errorf("check the transaction before COMMIT (it must be open, with all rows closed): %w", err)
		}
	}
	err := e.end.Commit()
	// Compare the text of pq.ErrInFailedTransaction, because importing lib/pq would register its driver.
	if err != nil && strings.HasSuffix(err.Error(), "operation in a failed transaction") {
		return pgx.ErrTxCommitRollback
	}
	if err != nil && strings.HasSuffix(err.Error(), "unexpected transaction status idle") { // lib/pq, after a COMMIT sent as SQL
		return fmt.Errorf("%w: %w", sql.ErrTxDone, err)
	}
	e.committed = err == nil
	if err != nil || !confirms {
		return err
	}
	// The statement has no parameters, so that no driver prepares it outside a transaction.
	found, err := anydriver.SQL{DB: e.held}.Exec(ctx, `select 1 where pg_xact_status('`+e.xid+`') = 'committed'`)
	if err != nil {
		return fmt.Errorf("ask whether it has committed: %w", err)
	}
	if found == 0 {
		return pgx.ErrTxCommitRollback
	}
	return nil
}

func (e ender[T]) Rollback(ctx context.Context) error {
	if e.committed { // an ORM would run its rollback hooks
		return nil
	}
	defer context.AfterFunc(ctx, e.interrupt)()
	return e.end.Rollback()
}
