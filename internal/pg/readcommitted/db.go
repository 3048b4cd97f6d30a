// Package readcommitted runs the mesh's own statements in transactions that state their isolation and settings.
//
// The mesh works on databases whose default isolation was chosen for business transactions. Under a default of serializable, a
// relay's reads would make business transactions fail with error 40001.
package readcommitted

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// DB runs each call as one read committed transaction, in one round trip.
type DB struct{ Pool *pgxpool.Pool }

// NewBatch begins a transaction: queue its statements, then [DB.Send] it.
func NewBatch() *pgx.Batch {
	b := new(pgx.Batch)
	b.BeginTx(pgx.TxOptions{IsoLevel: pgx.ReadCommitted})
	b.Queue(settings)
	return b
}

// Send runs a batch of [NewBatch] and commits it, if no statement fails.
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
	_ = results.Tx().Rollback(ctx) // nothing is left to roll back, unless a statement failed
	LeaveReadOnly(db.Pool, err)
	return err
}

// Exec is that of a pool.
func (db DB) Exec(ctx context.Context, sql string, args ...any) (tag pgconn.CommandTag, err error) {
	b := NewBatch()
	b.Queue(sql, args...).Exec(func(t pgconn.CommandTag) error {
		tag = t
		return nil
	})
	return tag, db.Send(ctx, b)
}

// Query is that of a pool.
func (db DB) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	b := NewBatch()
	b.Queue(sql, args...)
	results := db.send(ctx, b)
	_, err := results.Exec() // begin
	if err == nil {
		_, err = results.Exec() // settings
	}
	if err == nil {
		var found pgx.Rows
		if found, err = results.Query(); err == nil {
			return &rows{Rows: found, db: db, ctx: ctx, results: results}, nil
		}
	}
	_ = db.end(ctx, results)
	return nil, err
}

// QueryRow is that of a pool.
func (db DB) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	return &row{db, ctx, sql, args}
}

// rows end their transaction when they are read or closed.
type rows struct {
	pgx.Rows
	db      DB
	ctx     context.Context
	results pgx.BatchResults // nil: ended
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
		r.err, r.results = r.db.end(r.ctx, r.results), nil
	}
}

func (r *rows) Err() error {
	if err := r.Rows.Err(); err != nil {
		return err
	}
	return r.err
}

// row is asked for when it is scanned.
type row struct {
	db   DB
	ctx  context.Context
	sql  string
	args []any
}

func (r *row) Scan(dest ...any) error {
	b := NewBatch()
	b.Queue(r.sql, r.args...).QueryRow(func(row pgx.Row) error { return row.Scan(dest...) })
	return r.db.Send(r.ctx, b)
}
