package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/eventstate"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
)

// maxCountedRows bounds the rows that one statement of a count reads. It is a variable so that tests can change it.
var maxCountedRows = 100_000

const (
	// The unsettled rows of each consumer have that bound, so that a flood hides no other consumer's. This many floods do.
	maxCountedFloods = 3
	// Table failure is narrow, so a count may read this many times more of its rows.
	failuresPerRow = 10
)

// A StateCount is the number of a consumer's events in one of the states of [Query].States.
type StateCount struct {
	Consumer string // empty for scheduled publishes
	State    string
	Events   int
	Planned  int // the retrying events that their handler has postponed
	// First and Last are the lowest and the highest Seq among the counted events.
	First, Last int64
}

// StateCounts are the result of [Schema.CountStates].
type StateCounts struct {
	Counts []StateCount // in no order, and none with 0 events
	// Capped has, for each state that has more events than were counted, the consumers for which that may be so. The name
	// "" stands for all consumers.
	Capped map[string][]string
}

// CountStates counts the events that [Schema.Find] would list for the query, by consumer and state. Without States, it counts
// them in all states. It reads a bounded number of rows: about 100,000 for each state, and for each consumer's waiting
// events.
func (s Schema) CountStates(ctx context.Context, db SnapshotBeginner, q Query) (StateCounts, error) {
	if err := s.Check(); err != nil {
		return StateCounts{}, err
	}
	if err := q.check(); err != nil {
		return StateCounts{}, err
	}
	if len(q.States) == 0 {
		q.States = eventstate.All
	}
	n := counter{search: search{schema: s, query: q}, found: StateCounts{Capped: map[string][]string{}}}
	err := pgx.BeginTxFunc(ctx, db, readcommitted.Snapshot, func(tx pgx.Tx) error {
		n.tx = tx
		return n.run(ctx)
	})
	if err != nil {
		return StateCounts{}, fmt.Errorf("outbox: count events: %w", store.Schema(s).ExplainMissing(err))
	}
	return n.found, nil
}

// A counter counts each state from the table or index that has its events closest together.
type counter struct {
	search
	found StateCounts
}

func (n *counter) run(ctx context.Context) (err error) {
	if _, err := n.tx.Exec(ctx, searchSettings); err != nil {
		return err
	}
	asked := n.query
	n.query = asked.withoutCopies()
	if err := n.scheduled(ctx); err != nil {
		return err
	}
	if n.query, err = n.schema.narrowToWritten(ctx, n.tx, asked); err != nil {
		return err
	}
	if err := n.failures(ctx); err != nil || n.query.hasFailureFilter() {
		return err
	}
	if _, err := n.tx.Exec(ctx, indexesOnly); err != nil {
		return err
	}
	var c clauses
	if named := n.query.identifiers(&c); named != "" {
		return n.countRows(ctx, c, `select * from {{schema}}.outbox o where `+named, maxCountedRows, eventstate.Waiting, eventstate.Running, eventstate.Handled)
	}
	if err := n.waiting(ctx); err != nil {
		return err
	}
	if err := n.running(ctx); err != nil {
		return err
	}
	return n.handled(ctx)
}

func (n *counter) scheduled(ctx context.Context) error {
	if !n.query.wantsScheduled() {
		return nil
	}
	count := func(rows string) error {
		var c clauses
		source := `select * from ` + rows + ` o`
		if named := n.query.identifiers(&c); named != "" {
			source += ` where ` + named
		}
		return n.countRows(ctx, c, source, maxCountedRows, eventstate.Scheduled)
	}
	if err := count(store.ScheduledRows); err != nil || len(n.query.Consumers) > 0 {
		return err
	}
	return store.Schema(n.schema).IfScheduledPublishes(ctx, anydriver.PgxQuerier{DB: n.tx}, "select", func() error { return count(store.ScheduledPublishedRows) })
}

// failures counts the running retries only if a filter on failures keeps the other statements from running.
func (n *counter) failures(ctx context.Context) error {
	q := n.query
	q.States = n.wanted(eventstate.Retrying, eventstate.Exhausted, eventstate.Skipped)
	if q.hasFailureFilter() {
		q.States = append(q.States, n.wanted(eventstate.Running)...)
	}
	if len(q.States) == 0 {
		return nil
	}
	var c clauses
	q.addFailures(&c)
	source := `select f.seq, f.consumer, f.planned, ` + q.stateOfFailure(&c) + ` as state, `
	limit := failuresPerRow * maxCountedRows
	if ofRow := q.beyondFailure(&c); ofRow == "" {
		source += `true`
	} else {
		source += `(select ` + ofRow + ` from {{schema}}.outbox o where o.seq = f.seq)`
		limit = maxCountedRows
	}
	_, err := n.count(ctx, source+` as matches from {{schema}}.failure f where `+c.where(), c.args, limit, q.States)
	return err
}

const (
	// allConsumers jumps from one consumer to the next in the index outbox_consumer.
	allConsumers = `
	with recursive c (name) as (
		(select consumer from {{schema}}.outbox order by consumer limit 1)
		union all
		select (select o.consumer from {{schema}}.outbox o where o.consumer > c.name order by o.consumer limit 1) from c where c.name is not null
	)
	select name from c where name is not null`

	// unsettledOfConsumer selects the rows of consumer c.name that may be waiting. Its row comparisons leave the planner only
	// the indexes that begin with these columns.
	unsettledOfConsumer = `
	select o.* from unnest(array['pending', 'dispatching', 'replay', 'republish', 'redeliver', 'held']) t (status), lateral (
		select * from {{schema}}.outbox o where o.tracked_status = t.status and (o.consumer, o.seq) > (c.name, 0) and o.consumer <= c.name
		order by o.consumer, o.seq offset 0) o
	union all
	select * from (
		select * from {{schema}}.outbox o where (o.consumer, o.seq) >= (c.name, (select relay_low from {{schema}}.meta)) and o.consumer <= c.name
		order by o.consumer, o.seq offset 0) o
	where o.tracked_status is null`
)

func (n *counter) waiting(ctx context.Context) error {
	states := n.wanted(eventstate.Waiting)
	if len(states) == 0 {
		return nil
	}
	var c clauses
	consumers := allConsumers
	if len(n.query.Consumers) > 0 {
		consumers = `select distinct unnest(` + c.parameter(n.query.Consumers) + `::text[]) as name`
	}
	source := `select o.* from (` + consumers + `) c, lateral (select * from (` + unsettledOfConsumer + `) o limit ` + c.parameter(maxCountedRows) + `) o`
	statement := n.classify(&c, source, states)
	read, err := n.count(ctx, statement, c.args, maxCountedFloods*maxCountedRows, states)
	for consumer, rows := range read {
		if rows >= maxCountedRows {
			n.found.Capped[eventstate.Waiting] = append(n.found.Capped[eventstate.Waiting], consumer)
		}
	}
	return err
}

func (n *counter) running(ctx context.Context) error {
	if len(n.query.Running) == 0 {
		return nil
	}
	var c clauses
	source := n.query.runningRows(&c)
	return n.countRows(ctx, c, source, len(n.query.Running)+1, eventstate.Running)
}

// handled reads the oldest rows first, because a backlog lies among the newest.
func (n *counter) handled(ctx context.Context) error {
	q := n.query
	if len(n.wanted(eventstate.Handled)) == 0 {
		return nil
	}
	missing, err := n.schema.Migrator().MissingIndexes(ctx, anydriver.PgxQuerier{DB: n.tx}, indexKind, indexCreated)
	if err != nil {
		return err
	}
	var c clauses
	if len(missing) > 0 {
		return n.countRows(ctx, c, `select * from {{schema}}.outbox order by seq`, maxCountedRows, eventstate.Handled)
	}
	from, to := `'-infinity'::timestamptz`, `'infinity'::timestamptz`
	if !q.CreatedFrom.IsZero() {
		from = c.parameter(q.CreatedFrom) + `::timestamptz`
	}
	if !q.CreatedTo.IsZero() {
		to = c.parameter(q.CreatedTo) + `::timestamptz`
	}
	source := `select * from {{schema}}.outbox o where o.created_at >= ` + from + ` and o.created_at < ` + to + ` order by o.created_at, o.seq`
	if len(q.Consumers)+len(q.Types)+len(q.AggregateTypes) > 0 {
		k, enough, err := n.kinds(ctx)
		if err != nil {
			return err
		}
		if enough {
			source = `select o.* from unnest(` + c.parameter(k.consumers) + `::text[], ` + c.parameter(k.types) + `::text[], ` + c.parameter(k.aggregateTypes) + `::text[])
				k (consumer, event_type, aggregate_type), lateral (
				select * from {{schema}}.outbox o
				where (o.consumer, o.event_type, o.aggregate_type, o.created_at) >= (k.consumer, k.event_type, k.aggregate_type, ` + from + `)
					and (o.consumer, o.event_type, o.aggregate_type, o.created_at) < (k.consumer, k.event_type, k.aggregate_type, ` + to + `)
					and (o.consumer, o.event_type, o.aggregate_type) = (k.consumer, k.event_type, k.aggregate_type)
				order by o.created_at offset 0) o`
		}
	}
	return n.countRows(ctx, c, source, maxCountedRows, eventstate.Handled)
}

// wanted returns those of the states that the query asks for.
func (n *counter) wanted(states ...string) []string {
	return slices.DeleteFunc(states, func(state string) bool { return !slices.Contains(n.query.States, state) })
}

// countRows counts the events in some states among the first rows that source selects from the outbox.
func (n *counter) countRows(ctx context.Context, c clauses, source string, limit int, states ...string) error {
	states = n.wanted(states...)
	if len(states) == 0 {
		return nil
	}
	statement := n.classify(&c, source, states)
	_, err := n.count(ctx, statement, c.args, limit, states)
	return err
}

// classify returns a statement that gives each row of source the columns that count needs.
func (n *counter) classify(c *clauses, source string, states []string) string {
	q := n.query
	q.States = states
	q.addTo(c, func(string) bool { return false })
	planned := "false"
	if slices.Contains(states, eventstate.Waiting) { // scheduled events lack the columns
		planned = eventstate.PlannedSQL
	}
	return `select o.seq, o.consumer, ` + planned + ` as planned, ` + q.stateOfRow(c) + ` as state, ` + c.where() + ` as matches from (` + source + `) o`
}

// count adds up the first rows of a statement with the columns seq, consumer, planned, state and matches. If it reaches the
// limit, the states are capped. It returns how many rows of each consumer it has read.
func (n *counter) count(ctx context.Context, statement string, args []any, limit int, states []string) (read map[string]int, err error) {
	rows, _ := n.tx.Query(ctx, n.schema.SQL(fmt.Sprintf(`
		select consumer, state, matches is true, count(*), count(*) filter (where planned and state = 'retrying'), min(seq), max(seq)
		from (%s limit %d) r group by 1, 2, 3`, statement, limit)), args...) // ForEachRow returns the error
	var one StateCount
	var matches bool
	read, total := map[string]int{}, 0
	_, err = pgx.ForEachRow(rows, []any{&one.Consumer, &one.State, &matches, &one.Events, &one.Planned, &one.First, &one.Last}, func() error {
		read[one.Consumer] += one.Events
		total += one.Events
		if matches {
			n.found.Counts = append(n.found.Counts, one)
		}
		return nil
	})
	if total == limit {
		for _, state := range states {
			n.found.Capped[state] = append(n.found.Capped[state], "")
		}
	}
	return read, err
}
