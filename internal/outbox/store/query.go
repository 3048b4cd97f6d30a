package store

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/retry"
)

// A Querier is a pool, a connection or a transaction.
type Querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// QueryAll runs a query and scans its rows.
func QueryAll[T any](ctx context.Context, db Querier, scan pgx.RowToFunc[T], query string, args ...any) ([]T, error) {
	rows, err := db.Query(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, scan)
}

// QueryOne scans the only row of a query into dest. Without a row the error is [pgx.ErrNoRows].
func QueryOne(ctx context.Context, db Querier, query string, args []any, dest ...any) error {
	rows, err := QueryAll(ctx, db, func(row pgx.CollectableRow) (any, error) { return nil, row.Scan(dest...) }, query, args...)
	if err == nil && len(rows) == 0 {
		return pgx.ErrNoRows
	}
	return err
}

// SQLState returns the SQLSTATE code of a Postgres error, or "" for any other error.
func SQLState(err error) string { return anydriver.SQLState(err) }

// Throttle pauses for as long as the last statement took, between 5 ms and 5 s, to limit the load of background work.
func Throttle(ctx context.Context, took time.Duration) error {
	return retry.Sleep(ctx, min(max(took, 5*time.Millisecond), 5*time.Second))
}

// PurgeInterval returns the time between purges of data with a retention: at most longest, and short enough that the
// data awaiting its purge adds no more than a seventh to a table.
func PurgeInterval(retention, longest time.Duration) time.Duration {
	return min(max(retention/7, time.Second), longest)
}
