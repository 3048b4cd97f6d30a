package operator

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

// An Unwanted selects the events of one consumer for [Operator.GiveUp].
type Unwanted struct {
	Consumer string
	Types    []string  // event types to select; default all
	Before   time.Time // only events written before this time; default now
}

// A WrittenType summarises a consumer's events of one type.
type WrittenType struct {
	Type        string    `json:"type"`
	Events      int64     `json:"events"`
	ToSkip      int64     `json:"toSkip"` // unsettled or scheduled events that the [Unwanted] selects
	LastWritten time.Time `json:"lastWritten"`
}

// GivenUp counts the events that [Operator.GiveUp] has skipped.
type GivenUp struct {
	Unpublished int64 `json:"unpublished"`
	Published   int64 `json:"published"`
	Cancelled   int64 `json:"cancelled"` // scheduled events, which are deleted
	// Unsubscribed counts the published event types that the consumer no longer subscribes to.
	Unsubscribed int64 `json:"unsubscribed,omitempty"`
}

const (
	whereUnsettled   = `status in ('pending', 'dispatching', 'failed')`
	whereUnwanted    = whereUnsettled + ` and ` + whereTypeAndTime
	whereTypeAndTime = `(coalesce(cardinality($2::text[]), 0) = 0 or event_type = any($2)) and created_at < coalesce($3::timestamptz, 'infinity')`
	setSkipped       = `status = 'skipped', tracked_status = 'skipped', generation = generation + 1, attempt = 0, next_retry_at = null, updated_at = now(), settled_at = now()`
)

func (u Unwanted) args(more ...any) []any {
	var before *time.Time
	if !u.Before.IsZero() {
		before = &u.Before
	}
	return append([]any{u.Consumer, u.Types, before}, more...)
}

const selectConsumerTypes = `
select event_type, count(*), count(*) filter (where ` + whereUnwanted + `), max(created_at)
from (
	select consumer, event_type, status, created_at from {{schema}}.outbox
	union all select consumer, event_type, 'pending', created_at from {{schema}}.scheduled
) e where consumer = $1 group by event_type order by max(created_at) desc, event_type`

// WrittenTypes lists a consumer's event types, most recently written first. It reads every row of the consumer.
func (o Operator) WrittenTypes(ctx context.Context, u Unwanted) (list []WrittenType, err error) {
	d := o.database()
	if err := d.require(ctx, "outbox", "select"); err != nil {
		return nil, err
	}
	list, err = store.QueryAll(ctx, d.db(), pgx.RowToStructByPos[WrittenType], d.Schema.SQL(selectConsumerTypes), u.args()...)
	if err != nil {
		return nil, fmt.Errorf("outbox: list the event types of %s: %w", u.Consumer, store.Schema(d.Schema).ExplainMissing(err))
	}
	return list, nil
}

// skipUnpublished skips unpublished rows directly, and returns the ids of the others. The relay marks a row up to 5 s
// after publishing it, so if the consumer has an owner ($6), recent rows count as published.
// It returns the ids of failed rows only if $7 is set, and always the range of their seqs.
const skipUnpublished = `
with looked as materialized (
	select seq, id, ` + whereUnwanted + ` as unwanted, status = 'failed' as failed from {{schema}}.outbox
	where consumer between $1 and $1 and seq > $4 and seq <= $5 order by consumer, seq limit 5000 -- by the index outbox_consumer
), skipped as (
	update {{schema}}.outbox set ` + setSkipped + ` where seq = any(array(
		select seq from {{schema}}.outbox where seq = any(array(select seq from looked where unwanted))
			and status = 'pending' and published_at is null and generation = 0 and (not $6 or created_at < now() - interval '1 min')
		for update skip locked))
	returning id
)
select coalesce(max(seq), $5), (select count(*) from skipped),
	array(select id::text from looked where unwanted and ($7 or not failed) except select id::text from skipped),
	coalesce(min(seq) filter (where unwanted and failed), 0), coalesce(max(seq) filter (where unwanted and failed), 0)
from looked`

// GiveUp skips a consumer's unsettled events and cancels its scheduled ones. It skips unsent rows in Postgres
// alone, and the others in batches, as [Operator.Skip] does. Events written during the call are not affected. After an
// error it is safe to run again.
//
// Unless u.Before is set, it first unsubscribes the consumer from the selected published types, in the whole mesh.
// It refuses to take events from open flows. In an outbox without the definition's flows, it refuses while a process
// runs the definition.
func (o Operator) GiveUp(ctx context.Context, u Unwanted, a Action) (done GivenUp, err error) {
	d := o.database()
	if u.Consumer == "" {
		return done, &mesh.FieldError{Field: "consumer", Reason: "is missing: name the subscriber to give up"}
	}
	if err := d.require(ctx, "outbox", "select", "update"); err != nil {
		return done, err
	}
	checked, err := o.check(ctx, "give up "+u.Consumer)
	if err != nil {
		return done, err
	}
	if err := o.checkNoOpenFlow(ctx, u); err != nil {
		return done, err
	}
	owner, err := o.ownerForDecision(ctx, OpSkip, u.Consumer)
	if err != nil {
		return done, err
	}
	if u.Before.IsZero() {
		if done.Unsubscribed, err = checked.unsubscribe(ctx, u); err != nil {
			return done, err
		}
	}
	// Cancel first, so that an event that becomes due meanwhile is still found in the outbox.
	cancelled, err := d.db().Exec(ctx, d.Schema.SQL(`delete from {{schema}}.scheduled where consumer = $1 and `+whereTypeAndTime), u.args()...)
	if err != nil {
		return done, fmt.Errorf("outbox: cancel the scheduled events of %s: %w", u.Consumer, store.Schema(d.Schema).ExplainMissing(err))
	}
	done.Cancelled = cancelled.RowsAffected()
	var last int64
	if err := d.db().QueryRow(ctx, d.Schema.SQL(selectHighestSeq)).Scan(&last); err != nil {
		return done, fmt.Errorf("outbox: skip events of %s: %w", u.Consumer, err)
	}
	// Failed events come last: skipping one lets the later events of its aggregate go to the handler.
	sweep := skipSweep{checkedOperator: checked, unwanted: u, action: a, owned: owner != "", done: &done}
	firstFailed, lastFailed, err := sweep.run(ctx, 1, last, false)
	if err == nil && firstFailed > 0 {
		_, _, err = sweep.run(ctx, firstFailed, lastFailed, true)
	}
	if done.Published+done.Unpublished > 0 && check.Consumer(u.Consumer) == nil {
		err = cmp.Or(err, checked.markSkipped(ctx, u.Consumer))
	}
	return done, err
}

// A skipSweep skips the events of one call to [Operator.GiveUp].
type skipSweep struct {
	checkedOperator
	unwanted Unwanted
	action   Action
	owned    bool
	done     *GivenUp
}

// run skips the unwanted events in a range of seqs, and returns the range of the failed ones, or zeros.
func (s skipSweep) run(ctx context.Context, first, last int64, withFailed bool) (firstFailed, lastFailed int64, err error) {
	for seq := first - 1; seq < last && err == nil; {
		var skipped, low, high int64
		var published []string
		row := s.db().QueryRow(ctx, s.schema().SQL(skipUnpublished), s.unwanted.args(seq, last, s.owned, withFailed)...)
		if err := row.Scan(&seq, &skipped, &published, &low, &high); err != nil {
			return 0, 0, fmt.Errorf("outbox: skip events of %s: %w", s.unwanted.Consumer, err)
		}
		firstFailed = cmp.Or(firstFailed, low)
		lastFailed = max(lastFailed, high)
		s.done.Unpublished += skipped
		targets := make([]Target, len(published))
		for i, id := range published {
			targets[i] = Target{ID: id, Generation: AnyGeneration}
		}
		for _, r := range s.DecideMany(flowstate.ClearingAway(ctx), OpSkip, targets, s.action) {
			if r.Err == nil {
				s.done.Published++
			} else if !Refused(r.Err) { // a refusal means that the event was settled meanwhile
				err = cmp.Or(err, r.Err)
			}
		}
	}
	return firstFailed, lastFailed, err
}

// unsubscribe removes the consumer's subscriptions to published types. It gives this outbox's relay a moment to apply
// that, because the relay would otherwise replace the skipped copies with new ones.
func (o checkedOperator) unsubscribe(ctx context.Context, u Unwanted) (types int64, err error) {
	const relayWait, pollInterval = 3 * time.Second, 100 * time.Millisecond
	if check.Consumer(u.Consumer) != nil {
		return 0, nil // an invalid consumer name has no subscriptions, and may be an invalid bucket key
	}
	registrations := subscribers.Open(o.Mesh.JetStream(), o.Mesh.Names)
	removed, err := registrations.Remove(ctx, u.Consumer, u.Types, o.Mesh.Now())
	for began := time.Now(); err == nil && len(removed) > 0 && time.Since(began) < relayWait; {
		var copying bool
		err = o.db().QueryRow(ctx, o.schema().SQL(`
			select exists (select from {{schema}}.topic_subscriber where consumer = $1 and event_type = any($2) and not removed)`),
			u.Consumer, removed).Scan(&copying)
		if !copying {
			break
		}
		err = retry.Sleep(ctx, pollInterval)
	}
	if err != nil {
		err = fmt.Errorf("outbox: unsubscribe %s: %w", u.Consumer, store.Schema(o.schema()).ExplainMissing(err))
	}
	return int64(len(removed)), err
}

// selectFlows tells whether a definition has flows in this database, and open ones that need any event ($2) or a type of $3.
const selectFlows = `
select exists (select from {{schema}}.flow where definition = $1),
	exists (select from {{schema}}.flow where definition = $1 and state in ('running', 'undoing')
		and ($2 or exists (select from unnest($3::text[]) t where strpos(progress::text, '"' || t || '"') > 0)))`

func (o Operator) checkNoOpenFlow(ctx context.Context, u Unwanted) error {
	definition, ofFlows := strings.CutPrefix(u.Consumer, flowstate.Consumer(""))
	if !ofFlows {
		return nil
	}
	var here, open bool
	err := o.db().QueryRow(ctx, o.schema().SQL(selectFlows), definition, flowstate.IncludesOwnTypes(u.Types), u.Types).Scan(&here, &open)
	if err != nil {
		return fmt.Errorf("outbox: look for flows of %s: %w", definition, store.Schema(o.schema()).ExplainMissing(err))
	}
	list := "`jetmesh sagas flows --waiting 0s --name " + definition + "` lists them"
	if open {
		return &mesh.FieldError{Field: "consumer", Reason: "has flows that need these events: let them finish, or undo them. " + list}
	}
	if here {
		return nil
	}
	running, err := upkeep.RunsFlows(ctx, o.Mesh, u.Consumer, u.Types...)
	if running {
		return &mesh.FieldError{Field: "consumer", Reason: "may have open flows in another outbox: let them finish, and stop its processes. " + list}
	}
	return err
}
