package operator

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
)

// A Querier runs queries. *pgxpool.Pool, *pgxpool.Conn, *pgx.Conn and pgx.Tx implement it.
type Querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// A SnapshotBeginner begins transactions with options, for reads that set their own isolation level. *pgxpool.Pool,
// *pgxpool.Conn and *pgx.Conn implement it; pgx.Tx does not.
type SnapshotBeginner interface {
	BeginTx(ctx context.Context, o pgx.TxOptions) (pgx.Tx, error)
}

// WithOwnSettings wraps a pool so that reads use jetmesh's isolation level and settings. A transaction or a connection
// keeps the caller's settings.
func WithOwnSettings(db Querier) Querier {
	if pool, ok := db.(*pgxpool.Pool); ok {
		return readcommitted.DB{Pool: pool}
	}
	return db
}

// queryInIndexOrder runs a query with [readcommitted.InIndexOrder]. A transaction or a connection keeps the caller's
// settings.
func queryInIndexOrder[T any](ctx context.Context, db Querier, scan pgx.RowToFunc[T], query string, args ...any) (list []T, err error) {
	pool, ok := WithOwnSettings(db).(readcommitted.DB)
	if !ok {
		return store.QueryAll(ctx, db, scan, query, args...)
	}
	batch := readcommitted.NewBatch()
	batch.Queue(readcommitted.InIndexOrder)
	batch.Queue(query, args...).Query(func(rows pgx.Rows) (err error) {
		list, err = pgx.CollectRows(rows, scan)
		return err
	})
	err = pool.Send(ctx, batch)
	return list, err
}
