package topiclog

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/traffic"
	"jetmesh/internal/retry"
)

const maxNumbered = 1000 // events per transaction

// untilWoken is the pause of a loop that relies on notifications and the relay's probe.
const untilWoken = time.Hour

// liveLoop numbers new events, and copies them for the subscribers that are at the head.
func (l *Log) liveLoop(ctx context.Context) {
	recheck := traffic.FirstPollPause
	failures := 0
	expected := false
	round, lastRound := 0, 0 // events numbered since the latest pause, and between the two before
	for ctx.Err() == nil {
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
			} else if round == 0 && lastRound < maxFew {
				kind = numberAndCopyFew
			}
			numbered, more, err = l.liveStep(ctx, kind)
			round += numbered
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
		failures = 0
		expected = more
		if more {
			continue
		}
		lastRound = round
		round = 0
		if l.switched.Swap(false) {
			recheck = traffic.FirstPollPause
		}
		pause := untilWoken
		switch {
		case !l.topicsInUse.Load():
		case !l.notifies.Load():
			var gathers bool
			pause, gathers = l.session.PollPause()
			expected = gathers && numbered > 0
		case recheck < l.PollInterval: // a transaction that commits just as notifications are switched on sends none
			pause = recheck
			recheck *= 2
		}
		if spacing := l.pacer.pause(); numbered > 0 && spacing > 0 {
			_ = retry.Sleep(ctx, spacing) // the loop checks ctx
		}
		l.wakeLive.Wait(ctx, pause)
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

// A stepKind says what one transaction of the live loop does.
type stepKind int

const (
	numberOnly       stepKind = iota // number events, and leave the copying to the backlog loop
	numberAndCopy                    // number events, and copy them for the live loop's subscribers
	numberAndCopyFew                 // like numberAndCopy, but faster if few events are expected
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
	fanOut := l.fanOut
	if fanOut == 0 {
		kind = numberOnly
	}
	l.mu.Unlock()

	var r liveResult
	err = l.commitCopies(ctx, func(check bool) *pgx.Batch {
		r = liveResult{heads: map[string]int64{}}
		batch := l.begin(copyLockTimeout, liveLock)
		l.sample(batch, func() {
			if kind == numberAndCopyFew && !check && l.mayCopyFew(fanOut) {
				l.queueCopyFew(batch, others, fanOut, head, headTime, &r)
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
				l.wakeBacklog.Send()
			} else if !s.unsettled.counted || !l.mayCopy(s) {
				l.toBacklog(s)
			}
		}
	}
	return r.numbered, r.more, nil
}
