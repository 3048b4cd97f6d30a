package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/readcommitted"
	"jetmesh/mesh"
)

// A Target is an event about which something is to be decided.
type Target struct {
	ID string
	// Generation that the event had when it was chosen; of another one it is refused, since somebody has decided
	// about it since. [AnyGeneration]: whatever it has.
	Generation int
}

// AnyGeneration is for a [Target] that was not looked at before.
const AnyGeneration = -1

// Replayed is what became of one target of [Operator.ReplayMany] and [Operator.DecideMany].
type Replayed struct {
	ID           string
	Generation   int    // that it has now; 0 if it was refused
	Subscription string // that it goes to; "" if nobody owns its consumer yet
	Before       bool   // by this very [Action.ID], in an earlier call
	// Err is nil if the event is being replayed, or what else was asked for. A refusal, see [Refused], is final; any other error is a fault
	// of which the event's fate is unknown, and a call with the same target and Action.ID finds out.
	Err error
}

// Refused reports whether an error of an operation says that the event does not allow it, or is none.
func Refused(err error) bool {
	state, field := (*StateError)(nil), (*mesh.FieldError)(nil)
	return errors.Is(err, ErrNotFound) || errors.As(err, &state) || errors.As(err, &field)
}

// replayMost bounds what one statement, and one message of decisions, takes.
const replayMost = 250

// replayAtOnce bounds the parts of one call that are under way: each waits for NATS, then for Postgres, then for NATS.
const replayAtOnce = 4

// ReplayMany replays failed and skipped events, each with the guarantees of [Operator.Replay], at a rate that
// single calls do not reach. The answer has one entry for each target, in their order; of an id that is named twice
// the later ones are refused. Of two calls that meet, each event is replayed by one of them.
//
// With an [Action.ID] and targets that name generations, a call may be repeated after a fault or a crash: what it had done
// before is told again and not done again.
func (o Operator) ReplayMany(ctx context.Context, targets []Target, a Action) []Replayed {
	return o.DecideMany(ctx, OpReplay, targets, a)
}

// DecideMany does what [Operator.ReplayMany] does for any operation: [OpReplay], [OpSkip], [OpFail] or [OpDispatch].
func (o Operator) DecideMany(ctx context.Context, op string, targets []Target, a Action) []Replayed {
	o.Schema = cmp.Or(o.Schema, DefaultSchema)
	done := make([]Replayed, len(targets))
	seen := make(map[string]bool, len(targets))
	todo := make([]*deciding, 0, len(targets))
	for i, t := range targets {
		done[i].ID = t.ID
		switch err := checkUUID("id", t.ID); {
		case err != nil:
			done[i].Err = err
		case seen[t.ID]:
			done[i].Err = twice(t.ID)
		default:
			seen[t.ID] = true
			todo = append(todo, &deciding{Replayed: &done[i], op: op, at: t.Generation})
		}
	}
	var parts errgroup.Group
	parts.SetLimit(replayAtOnce)
	for part := range slices.Chunk(todo, replayMost) {
		parts.Go(func() error {
			o.decidePart(ctx, part, a)
			return nil
		})
	}
	parts.Wait()
	return done
}

// A deciding is a target on its way.
type deciding struct {
	*Replayed
	op       string
	at       int // the generation wanted
	row      Row
	record   *mesh.Record // nil: none
	next     *mesh.Record
	revision uint64
	owner    string
	retries  int // that exhaust it there

	unreadable error // the record
}

func (o Operator) decidePart(ctx context.Context, todo []*deciding, a Action) {
	for try := 0; len(todo) > 0; try++ {
		if try == 10 {
			fail(todo, fmt.Errorf("outbox: %s: %w", todo[0].op, mesh.ErrConflict))
			return
		}
		todo = o.tryMany(ctx, todo, a)
	}
}

func fail(todo []*deciding, err error) {
	for _, r := range todo {
		r.Err = err
	}
}

// tryMany does what it can, and returns what somebody else changed meanwhile.
func (o Operator) tryMany(ctx context.Context, todo []*deciding, a Action) (again []*deciding) {
	if err := o.lookUp(ctx, todo); err != nil {
		fail(todo, err)
		return nil
	}
	source, err := o.Schema.source(ctx, o.db())
	if err != nil {
		fail(todo, err)
		return nil
	}
	now := o.Mesh.Now()
	claims := map[string]error{}
	var owned, following []*deciding
	for _, r := range todo {
		if r.Err = o.admit(ctx, r, a, claims); r.Err != nil {
			continue
		}
		if r.Before {
			if r.record != nil && r.record.Generation > r.row.Generation {
				r.next = r.record
				following = append(following, r) // it had not come to the row
			}
			continue
		}
		r.row.Source = source
		r.next = recordOf(r.row, r.record, r.owner, r.retries, now)
		apply(r.op, r.next, a)
		r.Generation, r.Subscription = r.next.Generation, r.owner
		if r.owner == "" {
			following = append(following, r)
		} else {
			owned = append(owned, r)
		}
	}
	decided, again, opened := o.decideOwned(ctx, owned)
	overtaken, all := o.followMany(ctx, append(following, decided...))
	for _, d := range opened {
		// Otherwise a relay lets the rows follow, and closes it.
		if !all || o.Mesh.CloseDecision(ctx, d) != nil {
			break
		}
	}
	return append(again, overtaken...)
}

// lookUp reads rows, owners and records.
func (o Operator) lookUp(ctx context.Context, todo []*deciding) error {
	ids := make([]string, len(todo))
	for i, r := range todo {
		ids[i] = r.ID
	}
	rows, err := o.Schema.subjects(ctx, o.db(), ids)
	if err != nil {
		return err
	}
	owners := map[string]string{}
	byOwner := map[string][]*deciding{}
	for _, r := range todo {
		row, ok := rows[r.ID]
		r.row, r.record, r.revision, r.owner, r.retries, r.unreadable = row, nil, 0, "", mesh.MaxRetries(row.MaxRetries), nil
		r.Err, r.Before, r.Generation, r.Subscription = nil, false, 0, ""
		if !ok {
			continue
		}
		owner, known := owners[row.Consumer]
		if !known {
			if owner, err = o.owner(ctx, row.Consumer); err != nil {
				return err
			}
			owners[row.Consumer] = owner
		}
		if r.owner = owner; owner != "" {
			byOwner[owner] = append(byOwner[owner], r)
		}
	}
	for owner, all := range byOwner {
		retries, err := o.Mesh.Retries(ctx, owner, 0)
		if err != nil {
			return err
		}
		ids := make([]string, len(all))
		for i, r := range all {
			ids[i] = r.ID
		}
		records, err := o.Mesh.Records(ctx, owner, ids)
		if err != nil {
			return err
		}
		for i, r := range all {
			r.record, r.revision, r.unreadable = records[i].Record, records[i].Revision, records[i].Err
			if r.retries = retries; r.row.MaxRetries != 0 {
				r.retries = mesh.MaxRetries(r.row.MaxRetries)
			}
		}
	}
	return nil
}

// admit refuses what cannot be done, and recognises what this action has done before.
func (o Operator) admit(ctx context.Context, r *deciding, a Action, claims map[string]error) error {
	if r.row.ID == "" {
		return fmt.Errorf("%w: %s", ErrNotFound, r.ID)
	}
	if r.unreadable != nil {
		return r.unreadable
	}
	generation := r.row.Generation
	if r.record != nil {
		generation = max(generation, r.record.Generation)
	}
	if a.ID != "" && r.at != AnyGeneration && generation > r.at {
		switch {
		case r.record != nil && r.record.DecisionID == a.ID:
			r.Before, r.Generation, r.Subscription = true, r.record.Generation, r.owner
			return nil
		case r.owner == "" && generation == r.at+1 && r.row.Status == leadsTo[r.op]:
			// Without a record nobody can tell by whom, but it is as it was asked for.
			r.Before, r.Generation = true, generation
			return nil
		}
	}
	if err := check(r.op, r.row, r.record); err != nil {
		return err
	}
	if r.at != AnyGeneration && generation != r.at {
		return &StateError{Op: r.op, EventID: r.ID, Status: r.row.Status, Reason: "somebody has decided about it since it was chosen"}
	}
	if r.op != opReplay || r.owner != "" || r.row.PublishedAt == nil {
		return nil
	}
	// It would go to its owner alone, and nobody is known who will ever be that.
	err, known := claims[r.row.Consumer]
	if !known {
		var name string
		if name, err = o.Mesh.ClaimedBy(ctx, r.row.Consumer); err == nil && name == "" {
			err = errUnowned
		}
		claims[r.row.Consumer] = err
	}
	if errors.Is(err, errUnowned) {
		return unowned(r.row)
	}
	return err
}

var errUnowned = errors.New("nobody owns the consumer")

// decideOwned stores the records. What it returns first is decided, or as good as.
func (o Operator) decideOwned(ctx context.Context, todo []*deciding) (decided, again []*deciding, opened []mesh.Decision) {
	type group struct {
		owner   string
		passing bool
	}
	groups := map[group][]*deciding{}
	for _, r := range todo {
		// After a failed attempt of the first generation its message comes as a redelivery, if at all; and messages
		// of a replay always have their record read.
		g := group{r.owner, r.record != nil && r.record.Generation == 0 && len(r.record.Attempts) > 0}
		groups[g] = append(groups[g], r)
	}
	for g, all := range groups {
		list := make([]mesh.Recorded, len(all))
		for i, r := range all {
			list[i] = mesh.Recorded{Record: r.next, Revision: r.revision}
		}
		open, errs := o.Mesh.DecideMany(ctx, list, g.passing)
		known := true
		for i, r := range all {
			switch {
			case errs[i] == nil:
				decided = append(decided, r)
			case errors.Is(errs[i], mesh.ErrConflict):
				again = append(again, r)
			default:
				r.Err, known = errs[i], false // the record may be there in a moment
			}
		}
		if g.passing && known {
			opened = append(opened, open...)
		}
	}
	return decided, again, opened
}

// Rows that somebody locks are left for [Schema.follow]: who never waits for one row while it holds others has no
// part in a deadlock with a relay that updates many, too.
const followRows = `
with due as (
	select * from unnest($1::uuid[], $2::int[], $3::int[], $4::text[], $5::text[], $6::text[], $7::text[], $8::float8[])
		as u (id, generation, retry_count, code, message, status, tracked, retry_in)
), mine as (
	select o.seq from {{schema}}.outbox o join due on due.id = o.id
	where o.generation < due.generation and o.status <> 'dispatched' for update of o skip locked
)
update {{schema}}.outbox o set status = due.status, tracked_status = due.tracked, generation = due.generation, attempt = 0,
	retry_count = greatest(o.retry_count, due.retry_count), next_retry_at = now() + due.retry_in * interval '1 ms',
	error_code = due.code, error_message = due.message, updated_at = now(),
	settled_at = case when due.status in ('dispatched', 'skipped') then now() end
from due where o.id = due.id and o.seq in (select seq from mine) returning o.id::text`

// followMany lets the rows follow the records, in one statement. It reports whether they all have; of those that nobody
// owns, which have no record, it returns those that somebody else changed.
func (o Operator) followMany(ctx context.Context, todo []*deciding) (again []*deciding, all bool) {
	if len(todo) == 0 {
		return nil, true
	}
	var ids []string
	var generations, retries []int
	var codes, messages, tracked []*string
	var statuses []string
	var retryIn []*float64
	for _, r := range todo {
		ids, generations, retries = append(ids, r.ID), append(generations, r.next.Generation), append(retries, r.next.RetryCount)
		code, message := errorColumns(r.next)
		codes, messages = append(codes, code), append(messages, message)
		status, track := statusOf(r.next)
		statuses, tracked, retryIn = append(statuses, status), append(tracked, track), append(retryIn, untilRetry(r.next))
	}
	var moved []string
	batch := readcommitted.NewBatch()
	batch.Queue(o.Schema.sql(followRows), ids, generations, retries, codes, messages, statuses, tracked, retryIn).Query(func(rows pgx.Rows) (err error) {
		moved, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	batch.Queue(o.Schema.sql(wakeRelay), o.Schema.channel())
	if err := o.db().Send(ctx, batch); err != nil {
		fail(todo, fmt.Errorf("outbox: %s events: %w", todo[0].op, err))
		return nil, false
	}
	slices.Sort(moved)
	all = true
	for _, r := range todo {
		if _, ok := slices.BinarySearch(moved, r.ID); ok {
			continue
		}
		// Its row was locked; or the relay, or a later decision, was faster; or a handler of an older generation has
		// settled it.
		row, err := o.Schema.follow(ctx, o.db(), r.op, r.next)
		if late := (*StateError)(nil); errors.As(err, &late) && r.owner != "" {
			closing := concede(ctx, o.Mesh, row, r.next)
			all = all && closing == nil
			err = errors.Join(err, closing)
		}
		if errors.Is(err, mesh.ErrConflict) {
			again = append(again, r)
			continue
		}
		r.Err = err
		all = all && (err == nil || Refused(err))
	}
	return again, all
}

// subjects reads what operations ask of rows, without payloads.
func (s Schema) subjects(ctx context.Context, db querier, ids []string) (map[string]Row, error) {
	rows, err := db.Query(ctx, s.sql(`
		select o.seq, o.id::text, o.consumer, o.event_type, o.aggregate_type, o.aggregate_id, coalesce(o.idempotency_key, ''), o.trace_id,
			o.max_retries, o.status, o.generation, o.retry_count, o.published_at, o.content_type
		from {{schema}}.outbox o where o.id = any($1::uuid[])`), ids)
	if err != nil {
		return nil, fmt.Errorf("outbox: read events: %w", err)
	}
	found := make(map[string]Row, len(ids))
	_, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (r Row, err error) {
		var maxRetries *int
		err = row.Scan(&r.Seq, &r.ID, &r.Consumer, &r.Type, &r.AggregateType, &r.AggregateID, &r.IdempotencyKey, &r.TraceID,
			&maxRetries, &r.Status, &r.Generation, &r.RetryCount, &r.PublishedAt, &r.ContentType)
		setMaxRetries(&r.Event, maxRetries)
		found[r.ID] = r
		return r, err
	})
	if err != nil {
		return nil, fmt.Errorf("outbox: read events: %w", err)
	}
	return found, nil
}
