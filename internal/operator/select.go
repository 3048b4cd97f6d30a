package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/eventstate"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// Choose calls take for every failed or skipped event that matches, oldest first, from one snapshot. The filter's
// Status must be failed or skipped; "" means failed. If take returns an error, Choose stops and returns it.
func (o Operator) Choose(ctx context.Context, f Filter, take func(Target) error) error {
	return o.Select(ctx, OpReplay, f.query(), func(c Selected) error { return take(c.Target) })
}

// Selected is a target with its position and consumer.
type Selected struct {
	Target
	Seq      int64 // the row's seq; 0 if there is no such event
	Consumer string
}

// Select calls take for each event that matches q, in seq order. It accepts all filters of [Schema.Find], and selects failed
// events by default. The statuses must be ones that the operation op accepts: except for [OpReplay], pending,
// dispatching or failed. The same holds for the states.
func (o Operator) Select(ctx context.Context, op string, q Query, take func(Selected) error) error {
	if err := o.schema().Check(); err != nil {
		return err
	}
	for _, status := range q.Statuses {
		if !slices.Contains(allowedFrom[op], status) {
			return &mesh.FieldError{Field: "status", Reason: fmt.Sprintf("must be %s, not %.40q", strings.Join(allowedFrom[op], " or "), status)}
		}
	}
	if err := q.check(); err != nil {
		return err
	}
	if err := checkStates(op, q.States); err != nil {
		return err
	}
	q, possible := q.withStatuses()
	if !possible {
		return nil
	}
	if len(q.Statuses) == 0 {
		q.Statuses = []string{store.StatusFailed}
	}
	var stopped error
	err := pgx.BeginTxFunc(ctx, o.DB, readcommitted.Snapshot, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `select set_config('jit', 'off', true)`); err != nil { // JIT compilation takes longer than the query
			return err
		}
		q, err := o.schema().narrowToWritten(ctx, tx, q)
		if err != nil {
			return err
		}
		query, args := q.selectStatement()
		rows, err := tx.Query(ctx, o.schema().SQL(query+` order by seq`), args...)
		if err != nil {
			return err
		}
		var t Selected
		_, err = pgx.ForEachRow(rows, []any{&t.Seq, &t.ID, &t.Generation, &t.Consumer}, func() error {
			stopped = take(t)
			return stopped
		})
		return err
	})
	if stopped != nil {
		return stopped
	}
	if err != nil {
		return fmt.Errorf("outbox: select events: %w", err)
	}
	return nil
}

// checkStates refuses a state that has events which the operation does not accept.
func checkStates(op string, states []string) error {
	accepted := slices.DeleteFunc(slices.Clone(eventstate.All), func(state string) bool {
		refused := func(status string) bool { return !slices.Contains(allowedFrom[op], status) }
		return state == eventstate.Scheduled || slices.ContainsFunc(eventstate.Statuses(state), refused)
	})
	for _, state := range states {
		if slices.Contains(accepted, state) {
			continue
		}
		reason := fmt.Sprintf("must be %s, not %q", strings.Join(accepted, " or "), state)
		if state == eventstate.Scheduled {
			reason += ": cancel or move a scheduled event instead"
		}
		return &mesh.FieldError{Field: "state", Reason: reason}
	}
	return nil
}

// selectStatement returns the statement for Select. It is written to use indexes even if the statistics are stale.
func (q *Query) selectStatement() (query string, args []any) {
	var c clauses
	query = q.selection(&c)
	return query, c.args
}

func (q *Query) selection(c *clauses) string {
	if q.onlyFailures() {
		q.addFailures(c)
		ofRow := cmp.Or(q.beyondFailure(c), "true")
		return `select f.seq, o.id::text, o.generation, f.consumer from {{schema}}.failure f, lateral (
			select id, generation, ` + ofRow + ` as matches from {{schema}}.outbox o where o.seq = f.seq offset 0) o where o.matches and ` + c.where()
	}
	var tracked []string
	for _, status := range q.Statuses {
		tracked = append(tracked, trackedStatusesFor(status)...)
	}
	isTracked := `o.tracked_status = any(` + c.parameter(tracked) + `)`
	q.addTo(c, func(string) bool { return false })
	const columns = `select o.seq, o.id::text, o.generation, o.consumer from {{schema}}.outbox o where `
	return columns + isTracked + ` and ` + c.where() + // rows with a tracked_status, found by its index
		` union all ` + columns + `o.tracked_status is null and o.seq >= (select relay_low from {{schema}}.meta) and ` + c.where() // the other rows have seq >= relay_low
}

// Targets returns the events' current generations, in the order of the ids; an unknown event has generation 0.
func (o Operator) Targets(ctx context.Context, ids []string) ([]Target, error) {
	selected, err := o.SelectIDs(ctx, ids)
	targets := make([]Target, len(selected))
	for i, c := range selected {
		targets[i] = c.Target
	}
	return targets, err
}

// SelectIDs is [Operator.Targets] with each event's position and consumer.
func (o Operator) SelectIDs(ctx context.Context, ids []string) ([]Selected, error) {
	var selected []Selected
	for part := range slices.Chunk(ids, 10*store.MaxDecisionBatch) {
		rows, err := o.schema().rowsByID(ctx, o.db(), part)
		if err != nil {
			return nil, err
		}
		for _, id := range part {
			row := rows[id]
			selected = append(selected, Selected{Target{ID: id, Generation: row.Generation}, row.Seq, row.Consumer})
		}
	}
	return selected, nil
}

// Refusals reports which targets [Operator.ReplayMany] would refuse now, and why. The result has one entry per target,
// nil if it would be replayed. It changes nothing.
func (o Operator) Refusals(ctx context.Context, targets []Target) ([]error, error) {
	return o.RefusalsOf(ctx, OpReplay, targets)
}

// RefusalsOf is Refusals for [Operator.DecideMany].
func (o Operator) RefusalsOf(ctx context.Context, op string, targets []Target) ([]error, error) {
	done, todo := prepareTargets(op, targets)
	claims := map[string]error{}
	for part := range slices.Chunk(todo, store.MaxDecisionBatch) {
		if _, err := o.lookUp(ctx, part); err != nil {
			return nil, err
		}
		for _, r := range part {
			r.Err = o.admit(ctx, r, Action{}, claims)
			if r.Err != nil && !Refused(r.Err) {
				return nil, r.Err
			}
		}
		clear(part) // lets the garbage collector free the batch's rows and records
	}
	refused := make([]error, len(done))
	for i := range done {
		refused[i] = done[i].Err
	}
	return refused, nil
}
