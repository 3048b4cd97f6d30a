package snapshot

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/diagnose/overdue"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/recurring"
)

const useIndexes = `set local enable_seqscan = off; set local enable_bitmapscan = off; set local jit = off`

// readSchedules finds scheduled events that are past their time, and recurring ones in trouble. If the database user may
// not read them, it finds none, because the rest of the snapshot does not need them.
func (c *Cache) readSchedules(ctx context.Context, tx sharedTx, snap *Snapshot) error {
	var late []overdue.Group
	var troubled []recurring.Group
	_, err := tx.Exec(ctx, useIndexes)
	if err == nil {
		late, err = overdue.Find(ctx, tx, c.deps.Schema)
	}
	if err == nil {
		troubled, err = recurring.Troubles(ctx, tx, c.deps.Schema)
	}
	if pg, ok := errors.AsType[*pgconn.PgError](err); err == nil || ok && pg.Code == pgerrcode.InsufficientPrivilege {
		snap.Overdue = late
		snap.Recurring = troubled
		err = nil
	}
	return err
}

// excuseHeldSchedule leaves out the due events that wait for a repair, which the restored subscribers report.
func (s *Snapshot) excuseHeldSchedule() {
	if !subhealth.HoldsSchedule(s.health.losses, func(source string) bool { return slices.Contains(s.OwnSources, source) }) {
		return
	}
	s.Overdue = slices.DeleteFunc(slices.Clone(s.Overdue), func(g overdue.Group) bool { return g.Reason == overdue.NotMoved })
	s.TopicLog.Due = topicwatch.Backlog{}
}
