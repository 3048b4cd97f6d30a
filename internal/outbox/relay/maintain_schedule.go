package relay

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
)

// scheduleLoop moves due scheduled events into the outbox, and creates the events of recurring schedules. It inserts
// rows like any other writer, so it need not check the lease.
//
// The scheduled events without a retry_at form the queue. An event whose idempotency key is in use is blocked: it gets
// a retry_at and so leaves the queue. That way it keeps its not_before time and delays no other event. Blocked events
// return to the queue in small batches: one batch per [store.DueAgainPause], or more often while none is blocked again.
//
// The loop sleeps until the next event is due. The probe wakes it for an event that was scheduled meanwhile.
func (s *session) scheduleLoop(ctx context.Context) error {
	s.recurrer.InSession.Store(true)
	defer s.recurrer.InSession.Store(false)
	var nextRequeue, nextRecur time.Time
	for ctx.Err() == nil {
		var pause time.Duration
		requeue := time.Now().After(nextRequeue)
		var only []string
		if s.scheduleHold.held.Load() {
			only = []string{}
			pause = time.Second
		}
		m, err := s.moveDue(ctx, requeue, only)
		if m.recurring && time.Now().After(nextRecur) {
			if n, err := s.recurrer.MakeEvents(ctx, s.sourceID, s.applied); err != nil && ctx.Err() == nil {
				s.logFault(zerolog.WarnLevel, err).Msg("recurring events cannot be made, trying again")
				nextRecur = time.Now().Add(2 * time.Second)
			} else if n > 0 {
				s.wake.topics.NotifyDue()
				pause = time.Millisecond
			}
		}
		switch {
		case err != nil && ctx.Err() == nil:
			s.logFault(zerolog.WarnLevel, err).Msg("scheduled events cannot be moved to the outbox, trying again")
			pause = 2 * time.Second
		case m.moved+m.blocked > 0:
			if m.moved > 0 {
				s.wake.signal()
			}
			if requeue && m.blocked > 0 {
				nextRequeue = time.Now().Add(store.DueAgainPause)
			}
			pause = 10 * time.Millisecond
		}
		if pause > 0 {
			_ = retry.Sleep(ctx, pause) // the loop checks ctx
		} else {
			s.wakeSchedule.Wait(ctx, store.PauseUntilDue(m.next))
		}
	}
	return nil
}

// dueTimes is a row with the earliest time of the queue, of the blocked events, and of the recurring events. It reads the
// first entries of three indexes.
const dueTimes = `(select
	(select not_before from {{schema}}.scheduled where retry_at is null order by not_before, write_order limit 1) as queued,
	(select min((select retry_at from {{schema}}.scheduled where blocked_by = reason order by retry_at limit 1))
		from unnest(array['key', 'transaction']) reason) as blocked,
	(select check_at from {{schema}}.recurring where check_at is not null order by check_at limit 1) as recurring
	offset 0) due`

// nextDue is the seconds until the earliest of dueTimes, or null.
const nextDue = `date_part('epoch', least(queued, blocked, recurring)) - date_part('epoch', now())`

const selectAnyDue = `select (queued <= now()) is true, (blocked <= now()) is true, (recurring <= now()) is true, ` + nextDue + ` from ` + dueTimes

// requeueBlocked returns up to 100 blocked events per reason to the queue. The limit is per reason so that many events
// with taken keys cannot delay an event that only waited for a transaction.
const requeueBlocked = `
update {{schema}}.scheduled set retry_at = null where id = any(array(
	select b.id from unnest(array['key', 'transaction']) reason, lateral (
		select id from {{schema}}.scheduled where blocked_by = reason and retry_at <= now()
		order by retry_at, write_order limit 100 for update skip locked) b))`

// selectKeyConflicts finds the outbox rows that conflict with the scheduled event s. "offset 0" keeps outer conditions
// from choosing another index: a plan made for a small outbox would read all events of the consumer.
var selectKeyConflicts = `select from (
	select consumer, event_type, ` + store.SameAggregate("e", "s") + ` as same_aggregate from {{schema}}.outbox e where id = s.id union all
	select consumer, event_type, ` + store.SameAggregate("e", "s") + ` from {{schema}}.outbox e where idempotency_key = s.idempotency_key offset 0) o`

// copyDueEvents copies the head of the queue into the outbox. It stores the ids that it has processed in the setting
// jetmesh.copied. It stores the ids whose keys an open transaction has written in jetmesh.held.
//
// The only way to detect an uncommitted key is that an insert waits for it. So after a lock timeout the DO block
// retries with a single event, and doubles the batch after each success. Each uncommitted key costs about 1 ms. The
// number of tries stays below the 64 subtransactions that Postgres tracks cheaply.
//
// Locking the rows assigns the transaction id before a row takes its seq, which seqGaps relies on.
var copyDueEvents = `
do $$
declare
	tries constant integer := 60;
	only_ids constant text[] := string_to_array(nullif(current_setting('jetmesh.only', true), ''), ',');
	due uuid[] := array(select id from {{schema}}.scheduled where retry_at is null and not_before <= now()
		and (only_ids is null or ` + store.IDPrefixSQL + ` = any(only_ids))
		order by not_before, write_order, id limit 500 for update skip locked);
	size integer := cardinality(due);
	part uuid[];
	copied uuid[] := '{}';
	held uuid[] := '{}';
	context text;
begin
	for try in 1..tries loop
		exit when due = '{}';
		part := due[:size];
		perform set_config('lock_timeout', case try when 1 then '10' else '1' end, true);
		begin
			insert into {{schema}}.outbox (` + store.WrittenColumns + `)
			select ` + store.DueColumns + ` from {{schema}}.scheduled s where id = any(part) and not exists (` + selectKeyConflicts + `)
			order by not_before, write_order, id on conflict do nothing;
			copied := copied || part;
			due := due[size + 1:];
			size := least(2 * size, 500);
		exception when lock_not_available then
			-- Only a wait for another transaction's row names a tuple. After any other wait the event keeps its place.
			get stacked diagnostics context = pg_exception_context;
			if size = 1 and context ~ '[(][0-9]+, ?[0-9]+[)]' then
				held := held || part;
				due := due[2:];
			elsif try = tries and copied || held = '{}' then
				raise;
			end if;
			size := 1;
		end;
	end loop;
	perform set_config('lock_timeout', '250', true), set_config('jetmesh.copied', copied::text, true), set_config('jetmesh.held', held::text, true);
end $$`

// finishDueEvents deletes a scheduled event only if the outbox now has it, or has the same action under its key. An
// event that is neither deleted nor blocked stays in the queue: its seq collided after a reset of the sequence.
var finishDueEvents = `
with copied as materialized (
	select id, blocked_by, exists (` + selectKeyConflicts + ` where o.consumer = s.consumer and o.event_type = s.event_type and o.same_aggregate) as arrived
	from {{schema}}.scheduled s where id = any(current_setting('jetmesh.copied')::uuid[])
),
deleted as (
	delete from {{schema}}.scheduled where id = any(array(select id from copied where arrived)) returning id
),
taken as (
	update {{schema}}.scheduled s set blocked_by = 'key', retry_at = now() + interval '5 seconds'
	where id = any(array(select id from copied where not arrived)) and exists (` + selectKeyConflicts + `) returning id
),
held as (
	update {{schema}}.scheduled set blocked_by = 'transaction', retry_at = now() + interval '400 milliseconds'
	where id = any(current_setting('jetmesh.held')::uuid[]) returning id
)
select (select count(*) from deleted), (select count(*) from taken) + (select count(*) from held), count(*), coalesce(min(id::text), '')
from copied where blocked_by is distinct from 'key' and id in (select id from taken)`

// A dueBatch counts the scheduled events that one batch moved to the outbox, and the ones it found blocked.
type dueBatch struct {
	moved, blocked int
	recurring      bool     // a recurring event is due
	next           *float64 // nextDue before the batch
}

// moveDue moves one batch of due events into the outbox. With requeue, it first retries blocked events. Unless only is nil,
// it moves just the events with those prefixes of ids.
func (r *Relay) moveDue(ctx context.Context, requeue bool, only []string) (m dueBatch, err error) {
	var due, blocked bool
	if err := r.db.QueryRow(ctx, r.cfg.Schema.SQL(selectAnyDue)).Scan(&due, &blocked, &m.recurring, &m.next); err != nil {
		return m, err
	}
	requeue = requeue && blocked
	if !due && !requeue || only != nil && len(only) == 0 {
		return m, nil
	}
	var newlyTaken int
	var example string
	batch := readcommitted.NewBatch()
	// Planner statistics of a queue table are often stale, so forbid full scans.
	batch.Queue(`select set_config('lock_timeout', '250', true), set_config('enable_seqscan', 'off', true),
		set_config('enable_bitmapscan', 'off', true), set_config('jit', 'off', true), ` + readcommitted.DurableCommitSQL)
	batch.Queue(`select set_config('jetmesh.due', 'on', true)`) // a due event releases no debounced one
	if only != nil {
		batch.Queue(`select set_config('jetmesh.only', $1, true)`, strings.Join(only, ","))
	}
	if requeue {
		batch.Queue(r.cfg.Schema.SQL(requeueBlocked))
	}
	batch.Queue(r.cfg.Schema.SQL(copyDueEvents))
	batch.Queue(r.cfg.Schema.SQL(finishDueEvents)).QueryRow(func(row pgx.Row) error { return row.Scan(&m.moved, &m.blocked, &newlyTaken, &example) })
	if err := r.db.Send(ctx, batch); err != nil {
		return dueBatch{recurring: m.recurring, next: m.next}, err
	}
	if newlyTaken > 0 {
		r.log.Warn().Int("events", newlyTaken).Str("event_id", example).Msg("scheduled events are blocked: other events have their keys")
	}
	return m, nil
}
