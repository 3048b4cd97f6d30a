package lazytx

import (
	"context"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A Tx is a [pgx.Tx] that saves round trips: it sends BEGIN with the first statement, and can send further statements
// with COMMIT.
type Tx struct {
	*session
	savepoint string // the savepoint's name; empty for the outer transaction
	released  bool   // the savepoint has ended
}

// A session is the state that a transaction shares with its savepoints.
type session struct {
	ctx    context.Context // for Conn and LargeObjects, which take no context
	conn   *pgx.Conn
	pool   *pgxpool.Pool // nil if the caller supplied the connection
	pooled *pgxpool.Conn
	config *connConfig

	begun, ended bool
	beginFailed  bool
	savepoints   int
	afterCommit  string // SQL set by AfterCommit
	native       pgx.Tx // pgx's own transaction; nil unless LargeObjects was called
}

// OnPool takes a connection from the pool. The transaction begins with its first statement.
func OnPool(ctx context.Context, pool *pgxpool.Pool) (*Tx, error) {
	s := &session{ctx: ctx, pool: pool}
	if err := s.acquire(ctx); err != nil {
		return nil, err
	}
	return &Tx{session: s}, nil
}

// OnConn begins a transaction at once, because the caller may run its statements on conn itself.
func OnConn(ctx context.Context, conn *pgx.Conn) (*Tx, error) {
	if _, err := conn.Begin(ctx); err != nil {
		return nil, err
	}
	return &Tx{session: &session{ctx: ctx, conn: conn, config: configOf(conn), begun: true}}, nil
}

func (s *session) acquire(ctx context.Context) error {
	pooled, err := s.pool.Acquire(ctx)
	if err == nil {
		s.pooled = pooled
		s.conn = pooled.Conn()
		s.config = configOf(pooled.Conn())
	}
	return err
}

func (tx *Tx) closed() bool { return tx.ended || tx.released }

// ensureBegun sends BEGIN if necessary. After a nil result, statements on the connection run inside the transaction.
func (tx *Tx) ensureBegun(ctx context.Context) error {
	switch {
	case tx.closed():
		return pgx.ErrTxClosed
	case tx.begun:
		return nil
	}
	_, err := tx.conn.Exec(ctx, "begin")
	tx.begun = err == nil
	tx.beginFailed = err != nil
	if err != nil && !pgconn.SafeToRetry(err) {
		_ = tx.conn.Close(ctx) // later statements must not commit without this one
	}
	return err
}

// Exec implements [pgx.Tx].
func (tx *Tx) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	if len(args) == 0 {
		if tag, done, err := tx.beginWithText(ctx, sql); done {
			return tag, err
		}
	} else if first := tx.beginWith(ctx, sql, args); first != nil {
		tag, err := first.results.Exec()
		return tag, first.finish(err)
	}
	if err := tx.ensureBegun(ctx); err != nil {
		return pgconn.CommandTag{}, err
	}
	return tx.conn.Exec(ctx, sql, args...)
}

// Query implements [pgx.Tx].
func (tx *Tx) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	if first := tx.beginWith(ctx, sql, args); first != nil {
		return first.query()
	}
	if err := tx.ensureBegun(ctx); err != nil {
		return failedResults(err).Query()
	}
	return tx.conn.Query(ctx, sql, args...)
}

// QueryRow implements [pgx.Tx].
func (tx *Tx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	if first := tx.beginWith(ctx, sql, args); first != nil {
		return first.queryRow()
	}
	if err := tx.ensureBegun(ctx); err != nil {
		return failedResults(err).QueryRow()
	}
	return tx.conn.QueryRow(ctx, sql, args...)
}

// SendBatch implements [pgx.Tx].
func (tx *Tx) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	if refused := pgx.FailedBatchResults(b, errBatchBegins); refused.Tx() != nil {
		return refused
	}
	if !tx.begun && !tx.ended {
		results, err := tx.beginWithBatch(ctx, b.QueuedQueries...)
		if err != nil {
			return failedResults(err)
		}
		if results != nil {
			return results
		}
	}
	if err := tx.ensureBegun(ctx); err != nil {
		return failedResults(err)
	}
	return tx.conn.SendBatch(ctx, b)
}

// CopyFrom implements [pgx.Tx].
func (tx *Tx) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, rows pgx.CopyFromSource) (int64, error) {
	if err := tx.ensureBegun(ctx); err != nil {
		return 0, err
	}
	return tx.conn.CopyFrom(ctx, table, columns, rows)
}

// Prepare implements [pgx.Tx].
func (tx *Tx) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	if err := tx.ensureBegun(ctx); err != nil {
		return nil, err
	}
	return tx.conn.Prepare(ctx, name, sql)
}

// Conn begins the transaction if necessary, and returns its connection. If BEGIN fails, Conn closes the connection,
// because each statement on it would otherwise commit by itself.
func (tx *Tx) Conn() *pgx.Conn {
	if !tx.closed() && tx.ensureBegun(tx.ctx) != nil {
		_ = tx.conn.Close(tx.ctx)
	}
	return tx.conn
}

// LargeObjects implements [pgx.Tx]. Only pgx's own transaction type can construct the result, so LargeObjects creates
// one. That transaction then also sends COMMIT or ROLLBACK, so that the objects are closed with it.
func (tx *Tx) LargeObjects() pgx.LargeObjects {
	if tx.native == nil && !tx.closed() {
		var options pgx.TxOptions
		if tx.begun {
			options.BeginQuery = "-- in a transaction already"
		}
		var err error
		if tx.native, err = tx.conn.BeginTx(tx.ctx, options); err != nil {
			_ = tx.conn.Close(tx.ctx)
		}
		tx.begun = true
	}
	if tx.native == nil || tx.closed() {
		var b pgx.Batch
		b.BeginTx(pgx.TxOptions{})
		return pgx.FailedBatchResults(&b, pgx.ErrTxClosed).Tx().LargeObjects()
	}
	return tx.native.LargeObjects()
}

// Begin sets a savepoint.
func (tx *Tx) Begin(ctx context.Context) (pgx.Tx, error) {
	tx.savepoints++
	name := "sp_" + strconv.Itoa(tx.savepoints)
	if _, err := tx.Exec(ctx, "savepoint "+name); err != nil {
		return nil, err
	}
	return &Tx{session: tx.session, savepoint: name}, nil
}
