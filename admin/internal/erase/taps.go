package erase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/retry"
	"jetmesh/internal/tenant"
)

// keptOriginal is the header of a tap's copy without the original's key. It keeps the copy's place in a trace.
const keptOriginal = `jsonb_strip_nulls(jsonb_build_object('` + taps.Header + `',
	substring(headers ->> '` + taps.Header + `' from '^[A-Za-z0-9_-]+ [0-9a-f-]{36} [0-9]+')))`

const uncopiedRows = `select id::text, consumer, ` + tenantOfRow + ` from {{schema}}.outbox o` + whereAggregate + `
	and status in ('dispatched', 'skipped') and ` + taps.Uncopied

// findUncopied marks as unfinished the settled events of which a tap still awaits its copy. An erased event gets none.
func (x *erasure) findUncopied(ctx context.Context) error {
	rows, err := x.db().Query(ctx, x.Schema.SQL(uncopiedRows), x.aggregateType, x.aggregateID)
	if err != nil {
		return err
	}
	var id, consumer, owner string
	_, err = pgx.ForEachRow(rows, []any{&id, &consumer, &owner}, func() error {
		if !tenant.Differ(owner, x.Tenant) {
			x.addUnfinished(id, "the taps and webhook endpoints of "+consumer)
		}
		return nil
	})
	return err
}

// copyingTransactions lists the transactions that make copies for taps: they read table tap, and write to table outbox.
const copyingTransactions = `
select array(
	select virtualtransaction from pg_locks
	where database = (select oid from pg_database where datname = current_database()) and ($1::text[] is null or virtualtransaction = any($1))
		and (relation = '{{schema}}.tap'::regclass or relation = '{{schema}}.outbox'::regclass and mode = 'RowExclusiveLock')
	group by 1 having count(distinct relation) = 2)`

// awaitTapCopying waits for the transactions that may have read an event before it was erased.
func (x *erasure) awaitTapCopying(ctx context.Context) error {
	const tries, pause = 200, 50 * time.Millisecond
	var open []string
	for range tries {
		if err := x.db().QueryRow(ctx, x.Schema.SQL(copyingTransactions), open).Scan(&open); err != nil || len(open) == 0 {
			return err
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return errors.New("a transaction is still making them: erase again")
}

const hasLateCopies = `select exists (select from {{schema}}.outbox o` + whereAggregate + `
	and ` + taps.OriginalID + ` = any($3::text[]) and id::text <> all($3::text[]))`

// eraseLateCopies erases the copies that taps have got since the search, and adds them to the reports. Call it after the
// rows were erased. Such copies may not be handled yet, so it fails unless SkipUnfinished is set.
func (x *erasure) eraseLateCopies(ctx context.Context, reports []placeReport) error {
	for {
		var late bool
		err := x.awaitTapCopying(ctx)
		if err == nil {
			err = x.db().QueryRow(ctx, x.Schema.SQL(hasLateCopies), x.aggregateType, x.aggregateID, slices.Collect(maps.Keys(x.rowIDs))).Scan(&late)
		}
		switch {
		case err != nil:
			return fmt.Errorf("admin: search new copies for taps: %w", err)
		case !late:
			return nil
		case !x.SkipUnfinished:
			return errors.New("admin: a tap received events of the aggregate during the erasure: erase again")
		}
		byAggregate, byID := x.places()
		found, steps, err := search(ctx, slices.Concat(byAggregate, byID))
		if err == nil {
			err = x.refuseNewerWork(ctx)
		}
		err = erasePlaces(found, steps, len(byAggregate), err)
		for i := range found {
			reports[i].Count += found[i].Count
			reports[i].Error = found[i].Error
		}
		if err != nil {
			return err
		}
	}
}
