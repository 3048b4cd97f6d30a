package snapshot

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/above/doctor/overdue"
	"jetmesh/internal/pg/readcommitted"
)

const useIndexes = `set local enable_seqscan = off; set local enable_bitmapscan = off; set local jit = off`

// overdueEvents finds scheduled events that are past their time. If the database user may not read them, it returns
// none instead of an error, because the rest of the snapshot does not need them.
func (c *Cache) overdueEvents(ctx context.Context) (groups []overdue.Group, err error) {
	err = pgx.BeginTxFunc(ctx, c.deps.DB, readcommitted.ReadOnly, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, useIndexes); err != nil {
			return err
		}
		groups, err = overdue.Find(ctx, tx, c.deps.Schema)
		return err
	})
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == "42501" { // insufficient_privilege
		return nil, nil
	}
	return groups, err
}
