package topiclog

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/retry"
)

const (
	maxNumbered = 1000 // events per transaction

	// While writers do not notify, the live loop polls. The pause starts at minPoll and doubles while the loop finds
	// nothing. After a step with several events, the loop waits about gatherPause to collect more, because a step costs
	// little more for five events than for one.
	minPoll     = 4 * time.Millisecond
	gatherPause = 8 * time.Millisecond
	maxBusyPoll = 16 * time.Millisecond
)

// liveLoop numbers new events, and copies them for the subscribers that are at the head.
func (l *Log) liveLoop(ctx context.Context) {
	pause := minPoll
	failures := 0
	expected := false
	several := true
	for ctx.Err() == nil {
		began := time.Now()
		found := l.published.Swap(false) || expected
		var err error
		if !found || l.floor.due() {
			found, err = l.findUnnumbered(ctx)
		}
		numbered, more := 0, false
		if found {
			l.topicsInUse.Store(true)
			kind := numberAndCopy
			if failures > 0 {
				// One subscriber's copy may have caused the failure, so only number. The backlog loop then copies, and
				// isolates that subscriber.
				kind = numberOnly
			} else if !several && l.notifies.Load() {
				kind = numberAndCopyOne
			}
			numbered, more, err = l.liveStep(ctx, kind)
			several = more || numbered > 1
			l.floor.recordStep(numbered)
			l.pacer.unsampled += numbered
		}
		if err != nil {
			failures++
			if failures > 1 {
				l.logFailure(ctx, "number", err)
				_ = retry.Sleep(ctx, retry.Delay(failures, 10*time.Millisecond, 2*time.Second)) // the loop checks ctx
			}
			continue
		}
		notifies := l.notifies.Load()
		failures = 0
		expected = more || numbered > 0 && !notifies
		switch {
		case more:
			continue
		case notifies || !l.topicsInUse.Load():
			pause = retry.Next(pause, minPoll, l.PollInterval)
		case numbered > 1:
			pause = max(gatherPause-time.Since(began)/2, minPoll) // the step itself has already delayed the copies
		case numbered > 0:
			pause = minPoll
		default:
			pause = retry.Next(pause, minPoll, maxBusyPoll)
		}
		if spacing := l.pacer.pause(); numbered > 0 && spacing > 0 {
			_ = retry.Sleep(ctx, spacing) // the loop checks ctx
		}
		// A transaction that commits just as notifications are switched on sends none. So after SetNotifying has woken
		// the loop, start again with short polls.
		if l.wakeLive.wait(ctx, pause) && !l.published.Load() && l.topicsInUse.Load() {
			pause = minPoll
		}
	}
}

// meshTime returns an SQL expression that converts the database time t to the mesh's clock. Parameter $n must be
// [Session.ClockOffset] in seconds.
func meshTime(t string, n int) string { return fmt.Sprintf("%s + $%d::float8 * interval '1 s'", t, n) }

// numberEvents gives the next $1 unnumbered events the positions after $2, and a numbered_at no earlier than $3. It
// returns the new head of each affected type, and stores those types in the setting jetmesh.numbered for liveConsumers.
//
// The statement reads each type's row in table topic only once, because that read is slow while an old snapshot is
// open. The update looks its values up in a JSON object, because a join could be planned as a nested loop over both
// sides.
var numberEvents = `
with fresh as materialized (
	select id, seq, event_type, position,
		nth + coalesce(max(case when nth = 1 then (select published from {{schema}}.topic t where t.event_type = e.event_type) end)
			over (partition by event_type), 0) as ordinal
	from (
		select *, $2::bigint + row_number() over (order by seq, id) as position, row_number() over (partition by event_type order by seq, id) as nth
		from (select id, seq, event_type from {{schema}}.topic_event where ` + unnumbered(4) + ` order by seq fetch first ($1::int) rows with ties) e) e
),
clock as materialized (select greatest(` + meshTime("clock_timestamp()", 6) + `, $3::timestamptz) as at),
numbered as (
	update {{schema}}.topic_event e set numbered_at = (select at from clock), (position, ordinal) = (
		select (n -> 0)::bigint, (n -> 1)::bigint
		from (select (select jsonb_object_agg(id, array[position, ordinal]) from fresh) -> e.id::text offset 0) x (n))
	where position is null and seq between (select min(seq) from fresh) and (select max(seq) from fresh)
),
types as (
	insert into {{schema}}.topic (event_type, published, last_position, last_at)
	select event_type, max(ordinal), max(position), (select at from clock) from fresh group by event_type
	on conflict (event_type) do update set published = excluded.published, last_position = excluded.last_position, last_at = excluded.last_at
	returning event_type, last_position, last_at
)
select *, (select set_config('jetmesh.numbered', array_agg(event_type)::text, true) is null from types) from types`

// numberByCommit is the form of numberEvents for events that were published while no relay was running. If Postgres
// tracks commit times, an event's numbered_at is the latest commit time among the events up to its position, instead of
// the current time. A subscriber whose start time lies after that commit then does not receive the event as a new one.
var numberByCommit = strings.NewReplacer(
	"select id, seq, event_type, position,", `select id, seq, event_type, position, greatest($3::timestamptz, max(`+meshTime(`coalesce(
		case when current_setting('track_commit_timestamp') = 'on' then pg_xact_commit_timestamp(writer) end, clock_timestamp())`, 6)+`) over (order by position)) as at,`,
	"select id, seq, event_type from", "select id, seq, event_type, xmin as writer from",
	"numbered_at = (select at from clock)", "numbered_at = ((select jsonb_object_agg(id, at) from fresh) ->> e.id::text)::timestamptz",
	"max(position), (select at from clock)", "max(position), max(at)",
).Replace(numberEvents)

// liveConsumers selects the subscribers of the types that were just numbered, except those in $1.
const liveConsumers = `
select distinct s.consumer from unnest(nullif(current_setting('jetmesh.numbered', true), '')::text[]) t (name), lateral (
	select consumer from {{schema}}.topic_subscriber where event_type = t.name and not removed offset 0) s
where s.consumer <> all($1::text[])`

var copyLive = copyStatements(liveConsumers)

// copyOne does the work of numberEvents and the unchecked copyLive for a single event. It is faster because Postgres
// sets up no sort, window or aggregate (measured: 0.7 instead of 1.9 ms). It copies for at most $4 consumers, leaving
// out those in $1 and those that lag in any of their types according to the tables. It returns one row per consumer, or
// a single row with an empty consumer if there is none.
var copyOne = `
with event as (
	update {{schema}}.topic_event e set position = $2::bigint + 1, numbered_at = greatest(` + meshTime("clock_timestamp()", 7) + `, $3::timestamptz),
		ordinal = 1 + coalesce((select published from {{schema}}.topic t where t.event_type = e.event_type), 0)
	where id = (select id from {{schema}}.topic_event where ` + unnumbered(5) + ` order by seq limit 1)
	returning *
),
types as (
	insert into {{schema}}.topic (event_type, published, last_position, last_at) select event_type, ordinal, position, numbered_at from event
	on conflict (event_type) do update set published = excluded.published, last_position = excluded.last_position, last_at = excluded.last_at
),
copies as materialized (
	select s.consumer, e.event_type, e.position, s.run, e.id, e.idempotency_key, ` + isWanted + ` as made
	from event e, lateral (select * from {{schema}}.topic_subscriber where event_type = e.event_type and not removed offset 0) s
	where s.consumer <> all($1::text[]) and not exists (
		select from {{schema}}.topic_subscriber o where o.consumer = s.consumer and not o.removed
			and o.place < (select last_position from {{schema}}.topic t where t.event_type = o.event_type) offset 0)
	limit $4::int
),
inserted as (` + insertCopies + `
	from event e, (
		select consumer, {{schema}}.topic_copy_id(id, consumer, run) as copy_id, ` + CopyKey + ` as key from copies e where made) c
),
moved as (
	insert into {{schema}}.topic_subscriber (consumer, event_type, place) select consumer, event_type, position from copies
	on conflict (consumer, event_type) do update set place = excluded.place
)
select e.event_type, e.position, e.numbered_at, octet_length(e.payload), coalesce(c.consumer, ''), c.made is true,
	(select seq from {{schema}}.topic_event where position is null and seq >= e.seq order by seq offset 1 limit 1) is not null
from event e left join copies c on true`

// A stepKind says what one transaction of the live loop does.
type stepKind int

const (
	numberOnly       stepKind = iota // number events, and leave the copying to the backlog loop
	numberAndCopy                    // number events, and copy them for the live loop's subscribers
	numberAndCopyOne                 // like numberAndCopy, but faster if only one event is expected
)

// A liveResult is what one transaction of the live loop has done.
type liveResult struct {
	heads    map[string]int64 // by event type: the new head, for the types that were numbered
	headTime time.Time
	numbered int
	more     bool // more unnumbered events may remain
	moves    []move
}

// queueNumber adds the statement numberEvents to a batch, or numberByCommit until the log has caught up.
func (l *Log) queueNumber(batch *pgx.Batch, head int64, headTime time.Time, r *liveResult) {
	var eventType string
	var position int64
	var at time.Time
	statement := numberEvents
	if !l.caughtUp.Load() {
		statement = numberByCommit
	}
	args := []any{maxNumbered, head, headTime, l.floor.seq, l.floor.sequence, l.session.ClockOffset().Seconds()}
	l.queue(batch, statement, args, []any{&eventType, &position, &at, nil}, func() {
		if at.After(r.headTime) {
			r.headTime = at
		}
		r.heads[eventType] = position
		r.numbered = max(r.numbered, int(position-head))
		r.more = r.numbered >= maxNumbered
	})
}

// queueCopyOne adds the statement copyOne to a batch.
func (l *Log) queueCopyOne(batch *pgx.Batch, others []string, head int64, headTime time.Time, r *liveResult) {
	var m move
	var made bool
	l.queue(batch, copyOne, []any{others, head, headTime, maxConsumers, l.floor.seq, l.floor.sequence, l.session.ClockOffset().Seconds()},
		[]any{&m.eventType, &m.place, &r.headTime, &m.bytes, &m.consumer, &made, &r.more}, func() {
			r.heads[m.eventType] = m.place
			r.numbered = 1
			m.copies = 1
			if !made {
				m.copies, m.bytes = 0, 0
			}
			if m.consumer != "" {
				r.moves = append(r.moves, m)
			}
		})
}

// liveStep runs one transaction of the live loop. It returns how many events it numbered, and whether more unnumbered
// events may remain.
func (l *Log) liveStep(ctx context.Context, kind stepKind) (numbered int, more bool, err error) {
	if err := l.ensureLoaded(ctx); err != nil {
		return 0, false, err
	}
	l.steps.RLock()
	defer l.steps.RUnlock()
	l.mu.Lock()
	head := l.head
	headTime := l.headTime
	others := make([]string, 0, len(l.backlog))
	for consumer := range l.backlog {
		others = append(others, consumer)
	}
	if len(l.byType) == 0 {
		kind = numberOnly
	}
	l.mu.Unlock()

	var r liveResult
	err = l.commitCopies(ctx, func(check bool) *pgx.Batch {
		r = liveResult{heads: map[string]int64{}}
		batch := l.begin(copyLockTimeout, liveLock)
		l.sample(batch, func() {
			if kind == numberAndCopyOne && !check {
				l.queueCopyOne(batch, others, head, headTime, &r)
				return
			}
			l.queueNumber(batch, head, headTime, &r)
			if kind != numberOnly {
				l.queueCopy(batch, copyLive[check], others, l.Tuning.CopyBatch, &r.moves)
			}
		})
		return batch
	})
	if err != nil {
		l.loaded.Store(false) // the transaction may have committed
		return 0, false, fmt.Errorf("number published events: %w", err)
	}
	if !r.more {
		l.caughtUp.Store(true)
	}
	if r.numbered == 0 {
		return 0, false, nil
	}
	l.Metrics.published.Add(int64(r.numbered))

	l.mu.Lock()
	defer l.mu.Unlock()
	l.applyMoves(r.moves)
	l.session.Arrived(r.numbered)
	l.head = head + int64(r.numbered)
	l.headTime = r.headTime
	for eventType, position := range r.heads {
		l.heads[eventType] = position
		for _, s := range l.byType[eventType] {
			if s.places[eventType] < position {
				l.toBacklog(s)
				l.wakeBacklog.send()
			} else if !s.unsettled.counted || !l.mayCopy(s) {
				l.toBacklog(s)
			}
		}
	}
	return r.numbered, r.more, nil
}
