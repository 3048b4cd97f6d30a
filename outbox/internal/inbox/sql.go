package inbox

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/lazytx"
	"jetmesh/outbox/internal/store"
)

// BeginSQL returns [DB].Begin for a pool of database/sql, or nil for a nil pool.
func BeginSQL(db *sql.DB) func(context.Context) (Transaction[*sql.Tx], error) {
	if db == nil {
		return nil
	}
	return func(ctx context.Context) (Transaction[*sql.Tx], error) {
		// After a restart of Postgres every idle connection is broken, and only BEGIN finds that out.
		for spare := db.Stats().OpenConnections; ; spare-- {
			conn, err := db.Conn(ctx)
			if err != nil {
				return nil, err
			}
			t, err := beginOn(ctx, conn)
			if err == nil || spare == 0 || ctx.Err() != nil {
				return t, err
			}
		}
	}
}

// IsNoted reports whether tx is the transaction of the outbox.OnceSQL handler that got ctx, and so has its note.
func IsNoted(ctx context.Context, tx anydriver.SQL) bool {
	c := acquired[*sql.Tx](ctx)
	return c != nil && tx.DB == c.running
}

// A sqlTransaction has a context of its own. database/sql rolls back when a transaction's context ends, and drivers
// then interrupt a COMMIT, which would leave its result unknown.
type sqlTransaction struct {
	conn      *sql.Conn
	tx        *sql.Tx
	interrupt context.CancelFunc
	xid       string // set once the transaction has inserted a note
}

func beginOn(ctx context.Context, conn *sql.Conn) (Transaction[*sql.Tx], error) {
	own, interrupt := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, interrupt)()
	tx, err := conn.BeginTx(own, nil)
	if err != nil {
		interrupt()
		anydriver.Discard(conn)
		return nil, err
	}
	return &sqlTransaction{conn: conn, tx: tx, interrupt: interrupt}, nil
}

func (t *sqlTransaction) Insert(ctx context.Context, n Note) (bool, string, error) {
	xid, inbox, err := n.InsertSQL(ctx, anydriver.SQL{DB: t.tx})
	t.Noted(xid)
	return xid != "", inbox, err
}

func (t *sqlTransaction) Noted(xid string) { t.xid = cmp.Or(xid, t.xid) }

func (t *sqlTransaction) AnyDriver() anydriver.Conn { return anydriver.SQL{DB: t.tx} }

func (t *sqlTransaction) Run(ctx context.Context, fn func(*sql.Tx) error) error {
	defer t.release()
	err := lazytx.Func(ctx, sqlEnder{t}, func() error { return fn(t.tx) })
	if store.SQLState(err) == "25006" { // read_only_sql_transaction: only a new session finds the new primary
		anydriver.Discard(t.conn)
	}
	return err
}

func (t *sqlTransaction) Rollback(ctx context.Context) error {
	defer t.release()
	return sqlEnder{t}.Rollback(ctx)
}

func (t *sqlTransaction) release() {
	t.interrupt()
	_ = t.conn.Close() // fails only if the connection was discarded
}

// A sqlEnder ends a transaction within a context's time, and keeps its connection.
type sqlEnder struct{ t *sqlTransaction }

func (e sqlEnder) Commit(ctx context.Context) error {
	defer context.AfterFunc(ctx, e.t.interrupt)()
	err := e.t.tx.Commit()
	// Compare the text of pq.ErrInFailedTransaction, because importing lib/pq would register its driver.
	if err != nil && strings.HasSuffix(err.Error(), "operation in a failed transaction") {
		return pgx.ErrTxCommitRollback
	}
	if err != nil || e.t.xid == "" {
		return err
	}
	return e.t.confirm(ctx)
}

// confirm asks Postgres whether the transaction has committed. Postgres answers the COMMIT of a failed transaction with
// ROLLBACK instead of an error, and some drivers take that for a success. Asking before COMMIT would fail if the handler
// has left rows open. The statement has no parameters, so that no driver prepares it outside a transaction.
func (t *sqlTransaction) confirm(ctx context.Context) error {
	committed, err := anydriver.SQL{DB: t.conn}.Exec(ctx, `select 1 where pg_xact_status('`+t.xid+`') = 'committed'`)
	if err != nil {
		return fmt.Errorf("ask whether it has committed: %w", err)
	}
	if committed == 0 {
		return pgx.ErrTxCommitRollback
	}
	return nil
}

func (e sqlEnder) Rollback(ctx context.Context) error {
	defer context.AfterFunc(ctx, e.t.interrupt)()
	return e.t.tx.Rollback()
}
