package topiclog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
	"jetmesh/internal/tenant"
)

const (
	maxDue = 500 // events per transaction

	// A scheduled event is blocked if an open transaction has published an event with the same key. It is tried again
	// after blockedPause.
	blockedPause   = time.Second
	dueLockTimeout = 10 * time.Millisecond
)

// scheduleLoop moves due events from table topic_scheduled into the log.
func (l *Log) scheduleLoop(ctx context.Context) {
	s := scheduler{Log: l, batch: maxDue, blocked: map[string]time.Time{}}
	for ctx.Err() == nil {
		more, err := s.step(ctx)
		switch {
		case l.logFailure(ctx, "schedule", err):
			_ = retry.Sleep(ctx, store.DueAgainPause) // the loop checks ctx
		case more:
			_ = retry.Sleep(ctx, time.Millisecond)
		default:
			l.wakeSchedule.Wait(ctx, s.pause)
		}
	}
}

// A scheduler moves due events into the log in batches. The only way to detect an uncommitted key is that an insert
// waits for it. So after a lock timeout the scheduler tries smaller batches to find the blocked event. It then leaves
// that event out for a while, so that the event delays no other.
type scheduler struct {
	*Log
	batch   int
	blocked map[string]time.Time // by id: when to try again
	pause   time.Duration        // until the next step, if the latest left nothing to do now

	evenIfHeld []string // see [Log.Recover]
}

// selectDue passes over the events that open transactions have locked, however many they are.
const selectDue = `select id::text from {{schema}}.topic_scheduled where not_before <= now() and id <> all($1::uuid[])
	and ($3::text[] is null or ` + store.IDPrefixSQL + ` = any($3)) order by not_before, write_order limit $2::int for update skip locked`

// selectNextDue returns the seconds until the first scheduled event is due, or null.
const selectNextDue = `(select extract(epoch from not_before - now())::float8 from {{schema}}.topic_scheduled order by not_before, write_order limit 1)`

// isRepeat is the SQL condition that the scheduled event s repeats the event e, which has its key or id.
var isRepeat = `e.event_type = s.event_type and ` + store.SameAggregate("e", "s")

// enterLog moves those of the scheduled events $1 that are still due into the log. If the log already has an event of
// the same type and aggregate with its key or id, the scheduled event counts as published and is dropped. If an event of another
// type, aggregate or tenant has the key, the scheduled event gets a digest key instead. It cannot wait for the key to become
// free, because the log may keep the other event forever.
var enterLog = `
with due as (
	delete from {{schema}}.topic_scheduled where id = any(array(
		select id from (select id, not_before from {{schema}}.topic_scheduled where id = any($1::uuid[]) for update skip locked) s
		where not_before <= now()))
	returning *
),
checked as materialized (
	select s.*, case when e.id is not null then ` + isRepeat + ` end as key_held,
		(select ` + isRepeat + ` from {{schema}}.topic_event e where e.id = s.id) as id_held,
		'key:' || left(encode(sha256(convert_to(s.event_type || ' ' || s.idempotency_key
			|| jsonb_build_array(s.aggregate_type, s.aggregate_id, s.headers ->> '` + tenant.Header + `')::text, 'UTF8')), 'hex'), 32) as digest
	from due s left join lateral (select * from {{schema}}.topic_event e where e.idempotency_key = s.idempotency_key offset 0) e on true
),
entering as materialized (
	select * from checked s where key_held is not true and id_held is not true
		and case when not key_held then (select true from {{schema}}.topic_event e where e.idempotency_key = s.digest) end is null
),
entered as (
	insert into {{schema}}.topic_event (id, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers,
		trace_id, max_retries, occurred_at)
	select case when id_held is null then id else gen_random_uuid() end, event_type, aggregate_type, aggregate_id,
		case when key_held is null then idempotency_key else digest end, payload, content_type, headers, trace_id, max_retries, ` + store.DueTime + `
	from entering order by not_before, write_order
)
select (select count(*) from due), count(*), coalesce(min(id::text), '') from entering where not key_held`

var tupleID = regexp.MustCompile(`[(][0-9]+, ?[0-9]+[)]`)

// keyInUse reports whether an insert failed because another transaction has written the same key. Only a lock timeout
// of that kind names a tuple in its context. After any other lock timeout the event must not count as blocked, because
// it would lose its place in the order.
func keyInUse(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (pg.Code == pgerrcode.UniqueViolation || pg.Code == pgerrcode.LockNotAvailable && tupleID.MatchString(pg.Where))
}

// step moves one batch, and reports whether more events may be due.
func (s *scheduler) step(ctx context.Context) (more bool, err error) {
	var only []string
	if s.ScheduleHeld != nil && s.ScheduleHeld.Load() {
		only = s.evenIfHeld
		if len(only) == 0 {
			s.pause = time.Second
			return false, nil
		}
	}
	maps.DeleteFunc(s.blocked, func(_ string, until time.Time) bool { return time.Now().After(until) })
	var id string
	var blocked, ids []string
	for id := range s.blocked {
		blocked = append(blocked, id)
	}
	var next *float64
	read := beginRead()
	read.Queue(`select set_config('synchronous_commit', 'off', true)`) // the row locks need no flush
	s.queue(read, selectDue, []any{store.UUIDs(blocked), s.batch, only}, []any{&id}, func() { ids = append(ids, id) })
	s.queue(read, `select `+selectNextDue, nil, []any{&next}, nil)
	err = s.send(ctx, read)
	s.pause = store.PauseUntilDue(next)
	if err != nil || len(ids) == 0 {
		return false, err
	}
	s.topicsInUse.Store(true)
	var moved, rekeyed int
	batch := s.begin(dueLockTimeout)
	s.queue(batch, enterLog, []any{store.UUIDs(ids)}, []any{&moved, &rekeyed, &id}, nil)
	err = s.commit(ctx, batch)
	switch {
	case keyInUse(err):
		s.batch = 1
		if len(ids) == 1 {
			s.blocked[ids[0]] = time.Now().Add(blockedPause + time.Duration(len(s.blocked))*10*dueLockTimeout)
		}
		return true, nil
	case err != nil:
		return false, fmt.Errorf("move scheduled events to the log: %w", err)
	case moved == 0:
		// Other transactions have just locked the events. Do not mark them as blocked: a debounced event could then be
		// overtaken by its successor.
		return false, nil
	case rekeyed > 0:
		s.Metrics.rekeyed.Add(int64(rekeyed))
		s.Logger.Warn().Int("events", rekeyed).Str("event_id", id).Msg("published events are delivered under digest keys: other events have their keys")
	}
	s.batch = min(2*s.batch, maxDue)
	s.Notify()
	return true, nil
}
