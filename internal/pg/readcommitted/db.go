package readcommitted

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/pg/pooler"
)

// DB runs each call as one read committed transaction, in one round trip.
type DB struct {
	Pool    *pgxpool.Pool
	planner string // further settings of Query and QueryRow
}

// ByIndex returns a Querier for tables that grow quickly. Postgres may keep a plan that it made while such a table was
// empty, and that plan would read the whole table each time.
func (db DB) ByIndex() Querier {
	db.planner = `, set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`
	return db
}

// A Querier is a [DB], or a transaction that began with this package's options.
type Querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// NewBatch returns a batch that begins a transaction. Queue the statements, then pass the batch to [DB.Send].
func NewBatch() *pgx.Batch {
	b := NewBareBatch()
	b.Queue(`select ` + Overrides)
	return b
}

// NewBareBatch saves frequent transactions a statement. Their first one must evaluate [Overrides], and runs with the
// database's own statement_timeout.
func NewBareBatch() *pgx.Batch {
	b := new(pgx.Batch)
	b.BeginTx(pgx.TxOptions{IsoLevel: pgx.ReadCommitted})
	return b
}

// Send runs a batch made by [NewBatch], and commits if no statement fails.
func (db DB) Send(ctx context.Context, b *pgx.Batch) error {
	return db.end(ctx, db.send(ctx, b))
}

func (db DB) send(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	b.Queue("commit")
	return db.Pool.SendBatch(ctx, b)
}

// end drains the results, and releases the connection.
func (db DB) end(ctx context.Context, results pgx.BatchResults) error {
	err := results.Close()
	_ = results.Tx().Rollback(ctx) // a no-op unless a statement failed
	ResetIfReadOnly(db.Pool, err)
	return pooler.Explain(err)
}

// Exec is like [pgxpool.Pool.Exec], in its own transaction.
func (db DB) Exec(ctx context.Context, sql string, args ...any) (tag pgconn.CommandTag, err error) {
	b := NewBatch()
	b.Queue(sql, args...).Exec(func(t pgconn.CommandTag) error {
		tag = t
		return nil
	})
	return tag, db.Send(ctx, b)
}

// newQuery is [NewBatch] with the settings for the planner.
func (db DB) newQuery() *pgx.Batch {
	b := NewBareBatch()
	b.Queue(`select ` + Overrides + db.planner)
	return b
}

// Query is like [pgxpool.Pool.Query], in its own transaction.
func (db DB) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	b := db.newQuery()
	b.Queue(sql, args...)
	results := db.send(ctx, b)
	_, err := results.Exec() // consume the result of BEGIN
	if err == nil {
		_, err = results.Exec() // consume the result of the settings statement
	}
	if err == nil {
		var found pgx.Rows
		if found, err = results.Query(); err == nil {
			return &rows{Rows: found, db: db, ctx: ctx, results: results}, nil
		}
	}
	_ = db.end(ctx, results)
	return nil, pooler.Explain(err)
}

// QueryRow is like [pgxpool.Pool.QueryRow], in its own transaction. The query runs when Scan is called.
func (db DB) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	return &row{db, ctx, sql, args}
}

// rows ends its transaction after the last row is read, or on Close.
type rows struct {
	pgx.Rows
	db      DB
	ctx     context.Context
	results pgx.BatchResults // the open batch; nil once the transaction has ended
	err     error
}

func (r *rows) Next() bool {
	if r.Rows.Next() {
		return true
	}
	r.Close()
	return false
}

func (r *rows) Close() {
	r.Rows.Close()
	if r.results != nil {
		r.err = r.db.end(r.ctx, r.results)
		r.results = nil
	}
}

func (r *rows) Err() error {
	if err := r.Rows.Err(); err != nil {
		return err
	}
	return r.err
}

// row defers its query until Scan is called.
type row struct {
	db   DB
	ctx  context.Context
	sql  string
	args []any
}

func (r *row) Scan(dest ...any) error {
	b := r.db.newQuery()
	b.Queue(r.sql, r.args...).QueryRow(func(row pgx.Row) error { return row.Scan(dest...) })
	return r.db.Send(r.ctx, b)
}
