package erase

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/pgrights"
	"jetmesh/internal/pg/readcommitted"
)

// MissingGrants returns the grants that the database user lacks for an erasure, or "" if it has them all.
func (e Request) MissingGrants(ctx context.Context) (string, error) {
	conn, err := e.DB.Acquire(ctx)
	if err != nil {
		return "", fmt.Errorf("outbox: look up the user's grants: %w", err)
	}
	defer conn.Release()
	return pgrights.MissingGrants(ctx, conn.Conn(), string(e.Schema), []string{"erase"})
}

// AppendKeptSamples adds to a report's NotReached the tables whose statistics may keep erased content. Postgres skips
// ANALYZE without an error unless the user owns the table.
func (e Request) AppendKeptSamples(ctx context.Context, notReached []string) ([]string, error) {
	query := e.Schema.SQL(sampledTables + ` and not pg_has_role(c.relowner, 'usage')`)
	rows, err := readcommitted.DB{Pool: e.DB}.Query(ctx, query, string(e.Schema))
	if err != nil {
		return notReached, fmt.Errorf("outbox: read pg_stats: %w", err)
	}
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	for _, table := range tables {
		notReached = append(notReached, "samples in pg_stats: run `analyze "+table+"` as the table's owner")
	}
	return notReached, err
}
