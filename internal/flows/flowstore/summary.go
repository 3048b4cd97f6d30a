package flowstore

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/pg/readcommitted"
)

const (
	// OverdueAfter is how long a flow's timer may be late. It allows for a deploy of the service.
	OverdueAfter = 5 * time.Minute
	// MaxCount caps every count of flows.
	MaxCount = 10_000
)

// The conditions of flows that need an operator.
const (
	Dead    = "dead"
	Stalled = "stalled" // no process knows its step or its data, or a function of its definition fails
	Overdue = "overdue" // its timer has not fired
	Flagged = "flagged" // it has finished with a loose end: see flowstate.LooseEnd
)

// InFailover selects the flows that were open in a failover. They need no operator unless they are flagged.
const InFailover = "failover"

// A Group is the flows of one definition that share a condition.
type Group struct {
	Condition string
	Count     int            // at most MaxCount
	Sample    flowstate.Flow // the group's oldest flow, without its data and history
}

// Since returns when the sample got into its condition. For a stalled flow, that is when it began its last wait.
func (g Group) Since() time.Time {
	if g.Condition == Overdue {
		return g.Sample.DueAt
	}
	return g.Sample.Since
}

// Text describes the group: "2 flows of create-order are dead".
func (g Group) Text() string {
	name := g.Sample.Definition
	switch g.Count {
	case 1:
		return "1 flow of " + name + " is " + g.Condition
	case MaxCount:
		return "At least " + strconv.Itoa(g.Count) + " flows of " + name + " are " + g.Condition
	}
	return strconv.Itoa(g.Count) + " flows of " + name + " are " + g.Condition
}

// Why explains the sample's condition.
func (g Group) Why() string {
	if g.Condition == Overdue {
		return "consumer " + flowstate.Consumer(g.Sample.Definition) + " has not handled a deadline"
	}
	return g.Sample.Error
}

// Command returns the arguments of jetmesh that list the group.
func (g Group) Command() string {
	return "sagas flows --state " + g.Condition + " --name " + g.Sample.Definition
}

// Brief reports whether the group may be only a temporary effect of a deploy: its sample has been stalled for about
// half a minute or less.
func (g Group) Brief() bool { return g.Condition == Stalled && g.Sample.Attempts < 6 }

// A Summary is the state of an outbox's flows.
type Summary struct {
	Counts  []Count // of running, undoing and dead flows; each at most MaxCount
	Groups  []Group
	Dropped []Dropped
}

const countOpen = definitions + `
select name, wanted, (select count(*) from (
	select from {{schema}}.flow where definition = name and state = wanted order by definition, state limit $1) f)
from definitions, unnest(array['running', 'undoing', 'dead']) s (wanted) where name is not null order by name, wanted`

const findGroups = definitions + `, found (condition, definition, id) as (
	select 'dead', name, id from definitions, lateral (
		select id from {{schema}}.flow where definition = name and state >= 'dead' and state <= 'dead' order by state, id limit $1) f
	union all
	(select 'stalled', definition, id from {{schema}}.flow where problem is not null and state in ('running', 'undoing') order by id limit $1)
	union all
	(select 'flagged', definition, id from {{schema}}.flow where problem is not null and state in ('done', 'undone', 'resolved') order by id limit $1)
	union all
	(select 'overdue', definition, id from {{schema}}.flow
	where state in ('running', 'undoing') and due_at < now() - $2::interval order by due_at limit $1)
)
select g.condition, g.flows, ` + flowColumns + `
from (select condition, count(*) as flows, min(id::text)::uuid as sample from found group by condition, definition) g
join {{schema}}.flow f on f.id = g.sample order by g.condition, f.definition`

const flowColumns = `f.id::text, f.definition, f.aggregate_id, f.trace_id, f.progress::text`

// scanFlow scans a row's first columns into before, and the remaining flowColumns into the flow.
func scanFlow(row pgx.CollectableRow, before ...any) (f flowstate.Flow, err error) {
	var progress string
	if err := row.Scan(append(before, &f.ID, &f.Definition, &f.AggregateID, &f.TraceID, &progress)...); err != nil {
		return f, err
	}
	if err := json.Unmarshal([]byte(progress), &f); err != nil {
		return f, fmt.Errorf("decode flow %s: %w", f.ID, err)
	}
	return f, nil
}

const useIndexes = `set local enable_seqscan = off; set local enable_bitmapscan = off; set local jit = off`

// query runs one statement with plans that use indexes, whatever the table's statistics say.
func query[T any](ctx context.Context, s Store, scan pgx.RowToFunc[T], statement string, args ...any) (all []T, err error) {
	err = pgx.BeginTxFunc(ctx, s.DB, readcommitted.ReadOnly, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, useIndexes); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, s.schema().SQL(statement), args...)
		if err == nil {
			all, err = pgx.CollectRows(rows, scan)
		}
		return err
	})
	return all, Explain("look for flows that need an operator", err)
}

// Summary summarizes the flows. The summary is empty if the user may not read their tables.
func (s Store) Summary(ctx context.Context) (sum Summary, err error) {
	if ok, err := s.Readable(ctx); !ok {
		return sum, err
	}
	if sum.Dropped, err = s.Dropped(ctx); err != nil {
		return Summary{}, err
	}
	if sum.Counts, err = query(ctx, s, pgx.RowToStructByPos[Count], countOpen, MaxCount); err != nil || len(sum.Counts) == 0 {
		return sum, err
	}
	sum.Groups, err = query(ctx, s, func(row pgx.CollectableRow) (g Group, err error) {
		g.Sample, err = scanFlow(row, &g.Condition, &g.Count)
		return g, err
	}, findGroups, MaxCount, OverdueAfter)
	return sum, err
}

// A Count is the number of a definition's flows in one state.
type Count struct {
	Definition string
	State      flowstate.State
	Flows      int64
}
