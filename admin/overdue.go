package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/overdue"
	"jetmesh/internal/pg/readcommitted"
)

// overdueEvents finds nothing for a database user who may not read the scheduled events: the rest of the overview does not need them.
func (s *service) overdueEvents(ctx context.Context) (groups []overdue.Group, err error) {
	err = pgx.BeginTxFunc(ctx, s.DB, readcommitted.ReadOnly, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `set local enable_seqscan = off; set local enable_bitmapscan = off; set local jit = off`); err != nil {
			return err
		}
		groups, err = overdue.Find(ctx, tx, s.Schema)
		return err
	})
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == "42501" { // insufficient_privilege
		return nil, nil
	}
	return groups, err
}

// overdueCauses have the code of waiting events, since clients know a closed set of codes. Their errorCode tells them apart.
func overdueCauses(groups []overdue.Group) (causes []client.Cause) {
	for _, g := range groups {
		causes = append(causes, client.Cause{Kind: "events", Code: client.EventsWaiting, NeedsPerson: true, Count: g.Count, Since: g.Due.UTC(),
			Text: fmt.Sprintf("The %s is overdue: %s.", g.Subject(), g.Why()), ErrorCode: g.Reason, Error: g.Why(),
			Consumer: g.Consumer, EventType: g.Type, SampleId: g.ID, Command: "scheduled ls --consumer " + g.Consumer + " --type " + g.Type})
	}
	return causes
}
