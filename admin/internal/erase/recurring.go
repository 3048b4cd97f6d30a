package erase

import (
	"context"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"jetmesh/internal/pg/anydriver"
)

// removeRecurring leaves an empty row for a paused schedule from code, so that it returns paused.
const removeRecurring = `
with emptied as (
	update {{schema}}.recurring set aggregate_id = 'erased', payload = '', headers = '{}', version = 'erased', former = null, declared_at = null
	where name = $1 and paused and version is not null returning name)
delete from {{schema}}.recurring where name = $1 and not exists (select from emptied)`

// recurring removes the aggregate's recurring events. One from code returns while a process declares it.
func (x *erasure) recurring(ctx context.Context) (steps []func() error, err error) {
	type schedule struct {
		Name, Tenant string
		SetAt        pgtype.Timestamptz // null for one from code
	}
	var list []schedule
	rows, err := x.db().Query(ctx, x.Schema.SQL(`select name, `+tenantOfRow+`, case when version is null then changed_at end from {{schema}}.recurring`+whereAggregate),
		x.aggregateType, x.aggregateID)
	if err == nil {
		list, err = pgx.CollectRows(rows, pgx.RowToStructByPos[schedule])
	}
	if anydriver.SQLState(err) == pgerrcode.InsufficientPrivilege {
		x.recipients["recurring events: the database user may not read them; erase again as the schema's owner"] = true
		return nil, nil
	}
	for _, s := range list {
		if x.isOfOtherTenant(s.Name, s.Tenant) {
			continue
		}
		x.addUnfinished(s.Name, "recurring event "+s.Name)
		x.noteStored(s.Name, s.SetAt.Time)
		steps = append(steps, func() error {
			_, err := x.db().Exec(ctx, x.Schema.SQL(removeRecurring), s.Name)
			return err
		})
	}
	return steps, err
}

// stopRecurring erases the first of the places, the recurring events. If there were any, it repeats the search of all
// others, because they may have made an event since.
func (x *erasure) stopRecurring(ctx context.Context, places []place, reports []placeReport, steps [][]func() error) error {
	if err := erasePlaces(reports[:1], steps[:1], 0, nil); err != nil || len(steps[0]) == 0 {
		return err
	}
	newReports, newSteps, err := search(ctx, places[1:])
	steps[0] = nil
	copy(reports[1:], newReports)
	copy(steps[1:], newSteps)
	if err != nil {
		return err
	}
	return x.refuseNewerWork(ctx)
}
