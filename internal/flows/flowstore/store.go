package flowstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Store is an operator's view of the flows of one outbox.
type Store struct {
	DB     *pgxpool.Pool
	Schema outbox.Schema // checked by the caller; default "mesh"
}

func (s Store) schema() outbox.Schema { return cmp.Or(s.Schema, outbox.DefaultSchema) }

func (s Store) db() anydriver.Querier { return anydriver.PgxQuerier{DB: readcommitted.DB{Pool: s.DB}} }

// Readable reports whether the user may read the tables of flows.
func (s Store) Readable(ctx context.Context) (ok bool, err error) {
	err = anydriver.QueryRow(ctx, s.db(), s.schema().SQL(`select has_table_privilege('{{schema}}.flow', 'select')
		and has_table_privilege('{{schema}}.flow_dropped', 'select')`), nil, &ok)
	return ok, Explain("look for the table of flows", err)
}

// Get reads a flow by its UUID, or returns [ErrNotFound].
func (s Store) Get(ctx context.Context, id string) (Row, error) {
	if !isUUID(id) {
		return Row{}, ErrNotFound
	}
	return readOne(ctx, s.db(), s.schema(), `id = $1::uuid`, id)
}

// A Filter selects flows; fields that are set must all match.
type Filter struct {
	Definition, AggregateID, TraceID string
	States                           []flowstate.State // any of them
	HasProblem                       bool              // stalled, dead or flagged
	InFailover                       bool              // open in a failover
	OverdueBy                        time.Duration     // running or undoing, with a timer that should have fired this long ago
}

// where returns the filter as an SQL condition, and args with the condition's arguments appended.
func (f Filter) where(args ...any) (string, []any) {
	where := "true"
	and := func(condition string, arg any) {
		args = append(args, arg)
		where += fmt.Sprintf(" and "+condition, len(args))
	}
	for _, c := range [][2]string{{"definition", f.Definition}, {"aggregate_id", f.AggregateID}, {"trace_id", f.TraceID}} {
		if c[1] != "" {
			and(c[0]+" = $%d", errortext.Storable(c[1]))
		}
	}
	if len(f.States) > 0 {
		and(`state = any($%d)`, stateNames(f.States))
	}
	if f.HasProblem {
		where += ` and problem is not null`
	}
	if f.InFailover {
		where += ` and failover_at is not null`
	}
	if f.OverdueBy > 0 {
		and(`state in ('running', 'undoing') and due_at < now() - $%d::interval`, f.OverdueBy)
	}
	return where, args
}

func checkLimit(limit int) error {
	if limit < 1 || limit > 1000 {
		return &mesh.FieldError{Field: "limit", Reason: fmt.Sprintf("must be between 1 and 1000, not %d", limit)}
	}
	return nil
}

// definitions lists the definitions that have flows, with one probe of the index for each.
const definitions = `
with recursive definitions (name) as (
	select min(definition) from {{schema}}.flow
	union all
	select (select min(definition) from {{schema}}.flow where definition > name) from definitions where name is not null
)`

// List reads a page of flows, newest first, without Data and History. limit is 1 to 1000. Pass "" as cursor for the
// first page, then the returned next, which is "" on the last page.
func (s Store) List(ctx context.Context, f Filter, limit int, cursor string) (page []Row, next string, err error) {
	if err := checkLimit(limit); err != nil {
		return nil, "", err
	}
	cursor = cmp.Or(cursor, uuid.Max.String())
	if !isUUID(cursor) {
		return nil, "", errCursor
	}
	states := f.States
	f.States = nil
	if len(states) == 0 {
		states = flowstate.States()
	}
	where, args := f.where(limit+1, cursor, stateNames(states))
	where += ` and id < $2::uuid`
	// "offset 0" keeps the planner from walking the primary key in search of a few rows.
	ids := `select id from (select id from {{schema}}.flow where state = any($3) and ` + where + ` offset 0) few order by id desc limit $1`
	if f.AggregateID == "" && f.TraceID == "" && !f.HasProblem && f.OverdueBy <= 0 && !f.InFailover {
		// Only the index flow_state has this order. State is compared as a range, because with = the planner would drop
		// it from the order and sort by id alone.
		ids = definitions + ` select id from definitions, (select distinct unnest($3::text[])) s (wanted), lateral (
			select id from {{schema}}.flow where definition = name and state >= wanted and state <= wanted and ` + where + `
			order by state desc, id desc limit $1) f order by id desc limit $1`
	}
	statement := `select ` + listColumns + `'null', 'null' from {{schema}}.flow f where id = any(array(` + ids + `)) order by f.id desc`
	err = s.db().Query(ctx, s.schema().SQL(statement), args, func(scan anydriver.Scanner) error {
		r, err := scanRow(scan)
		r.Data = nil
		page = append(page, r)
		return err
	})
	if err != nil {
		return nil, "", Explain("list flows", err)
	}
	if len(page) > limit {
		next = page[limit-1].ID
		page = page[:limit]
	}
	return page, next, nil
}

func stateNames(states []flowstate.State) (names []string) {
	for _, s := range states {
		names = append(names, string(s))
	}
	return names
}

// Dropped counts the events of one type that found no flow.
type Dropped struct {
	Definition, EventType string
	Events                int64 // never decreases
	LastAt                time.Time
}

const selectDropped = `select definition, event_type, sum(events)::bigint, max(last_at) from {{schema}}.flow_dropped group by 1, 2 order by 1, 2`

// Dropped returns the counts of dropped events.
func (s Store) Dropped(ctx context.Context) (all []Dropped, err error) {
	err = s.db().Query(ctx, s.schema().SQL(selectDropped), nil, func(scan anydriver.Scanner) error {
		var d Dropped
		err := scan(&d.Definition, &d.EventType, &d.Events, &d.LastAt)
		all = append(all, d)
		return err
	})
	return all, Explain("count dropped events", err)
}

// An Action is an operator's decision about a flow.
type Action struct {
	Name          string // an Action constant of flowstate
	Actor, Reason string
	IfVersion     int  // if not 0, the flow must have this Version
	Resent        bool // for a retry: the caller resends the request or undo, so the flow must not
}

// ErrChanged is returned if a flow does not have the version that an action names.
var ErrChanged = errors.New("flow: the flow has changed: read it again")

// A StateError says why a flow does not allow an action.
type StateError struct{ Reason string }

func (e *StateError) Error() string { return "flow: " + e.Reason }

// Act applies an action, and returns the changed flow. The error may be [ErrNotFound], [ErrChanged] or a [*StateError].
// Work that needs the definition, such as calling Undone, follows within a second in the service's process.
func (s Store) Act(ctx context.Context, id string, a Action) (changed Row, err error) {
	err = s.change(ctx, func(ctx context.Context, tx Tx, _ pgx.Tx) error {
		row, err := tx.LockID(ctx, id)
		if err != nil {
			return err
		}
		if a.IfVersion != 0 && a.IfVersion != row.Version {
			return ErrChanged
		}
		if err := row.Allows(a.Name); err != nil {
			return &StateError{err.Error()}
		}
		result := flowstate.Next(nil, row.Flow, flowstate.Message{Now: row.Now, Action: a.Name, Actor: a.Actor, Reason: a.Reason, Resent: a.Resent})
		if err := tx.Save(ctx, row, result); err != nil {
			return err
		}
		changed, err = tx.LockID(ctx, id)
		return err
	})
	return changed, err
}

// change runs an operator's transaction.
func (s Store) change(ctx context.Context, do func(context.Context, Tx, pgx.Tx) error) error {
	box := outbox.New(s.DB).WithSchema(s.Schema)
	return box.InTx(outbox.Apart(ctx), func(ctx context.Context, pgTx pgx.Tx) error {
		tx, err := Open(box, pgTx)
		if err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `set transaction isolation level read committed; `+readcommitted.Settings); err != nil {
			return Explain("change a flow", err)
		}
		return do(ctx, tx, pgTx)
	})
}
