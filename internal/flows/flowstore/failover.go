package flowstore

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/pg/anydriver"
)

const (
	recheckPage = 100    // the maximum number of flows that one transaction locks
	recheckScan = 20_000 // the maximum number of rows that one transaction scans
)

// selectRecheck returns the ids of the flows that may have been open since $3, each with true. If the scan reached its
// limit, a further row has the last scanned id with false.
const selectRecheck = `
with scanned as (select id, definition, state, due_at, since from {{schema}}.flow where id > $2::uuid order by id limit $5)
(select id::text, true from scanned where definition = $1
	and (state in ('running', 'undoing', 'dead') or since >= $3::text::timestamptz or due_at >= $4::text::timestamptz) order by scanned.id limit $6)
union all
(select id::text, false from scanned order by scanned.id offset $5 - 1)`

// Recheck applies [flowstate.Recheck] to the next page of a definition's flows, and sets failover_at in those that were
// open during the failover. The failover's times must be by the database's clock. next is the value of After for the
// following page, or "" after the last page.
func (tx Tx) Recheck(ctx context.Context, def *flowstate.Definition, failover flowstate.Failover) (next string, err error) {
	var ids []string
	args := []any{def.Name, cmp.Or(failover.After, uuid.Nil.String()), timeText(failover.From), timeText(failover.From.Add(def.Retention)), recheckScan, recheckPage}
	err = tx.Query(ctx, tx.Schema.SQL(selectRecheck), args, func(scan anydriver.Scanner) error {
		var id string
		var open bool
		err := scan(&id, &open)
		if open {
			ids = append(ids, id)
		} else {
			next = id
		}
		return err
	})
	if err != nil {
		return "", Explain("find the flows of a failover", err)
	}
	if len(ids) == recheckPage {
		next = ids[recheckPage-1]
	}
	for _, id := range ids {
		row, err := tx.LockID(ctx, id)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return "", err
		}
		if result := flowstate.Recheck(row.Flow, failover, row.Now); result.Changed {
			if err := tx.Save(ctx, row, result); err != nil {
				return "", err
			}
			if _, err := tx.Exec(ctx, tx.Schema.SQL(`update {{schema}}.flow set failover_at = $2::text::timestamptz where id = $1::uuid`), id, timeText(failover.To)); err != nil {
				return "", Explain("mark a flow", err)
			}
		}
	}
	return next, nil
}

// A Failover counts the flows of a definition that were open in a failover, and are not purged yet.
type Failover struct {
	Definition string
	Flows      int64 // the counts of all definitions add up to at most MaxCount
	LastAt     time.Time
}

const countFailovers = `
select definition, count(*), max(failover_at) from (
	select definition, failover_at from {{schema}}.flow where failover_at > now() - interval '7 days' order by failover_at desc limit $1) f
group by definition order by definition`

// Failovers returns the counts for the last week.
func (s Store) Failovers(ctx context.Context) ([]Failover, error) {
	return query(ctx, s, pgx.RowToStructByPos[Failover], countFailovers, MaxCount)
}
