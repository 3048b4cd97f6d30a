package relay

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/outbox/line"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
)

// settleRows applies the last outcome of each event. If one attempt ran twice, the success wins.
//
// An outcome of an older generation changes nothing, and neither does the failure of an older attempt. A success or the
// first exhaustion applies whatever its attempt number: two runs of one event may number their attempts differently, and
// no run follows. A skipped or dispatched row ignores all outcomes, with two exceptions. A dispatched row accepts a
// failure of a later generation, which comes from outbox.Operator.Refill. An unowned row accepts any outcome, because a
// restore may have lost its handover.
//
// The failure of a lost message may arrive late. It does not cancel the row's pending republish, and does not overwrite
// stream_seq if the republish is already recorded. A postponed event has no message in the stream to wait on: its row
// is flagged for redelivery, and is published to its owner when due.
//
// A pending row ignores a retryable failure from before the events stream was recreated. That message is gone, so the
// row must stay pending to be published ahead of the later events of its aggregate.
//
// A success leaves tracked_status and the error columns unchanged unless the event had failed, so it needs no index
// update. It drops a payload that the row shares with the topic log. The unnest calls are in a select list because a from
// clause would copy each array into a table first, which takes a tenth of the statement's time.
const settleRows = `
update {{schema}}.outbox o set
	status = u.status, tracked_status = case
		when u.postponed then 'redeliver'
		when u.retry_in is not null and o.tracked_status in ('republish', 'redeliver') and o.stream_seq = u.stream_seq then o.tracked_status
		else nullif(u.status, 'dispatched') end,
	generation = u.generation, attempt = u.attempt, retry_count = greatest(o.retry_count, u.retry_count),
	next_retry_at = now() + u.retry_in * interval '1 ms', error_code = u.code, error_message = u.message,
	locked_by = ($13::text[])[u.instance], locked_at = u.started_at, started_at = u.started_at, duration_ms = u.duration_ms,
	stream_seq = case when u.generation = o.generation and o.tracked_status in ('dispatching', 'failed') then coalesce(o.stream_seq, u.stream_seq) else u.stream_seq end,
	published_at = coalesce(o.published_at, u.published_at), updated_at = now(),
	settled_at = case when u.status = 'dispatched' then now() end, unowned = nullif(o.unowned, true),
	payload = case when u.status = 'dispatched' and o.shares_payload then null else o.payload end,
	wait_kind = u.wait, wait_after = case when u.wait is not null then array[u.generation, u.attempt] end
from (
	select id, coalesce(generation, 0) as generation, attempt, case when code is null then 'dispatched' else 'failed' end as status,
		coalesce(retry_count, 0) as retry_count, retry_in, code, message, instance, started_at, duration_ms, stream_seq, published_at, postponed, nullif(wait, '') as wait
	from (select unnest($1::uuid[]), unnest($2::int[]), unnest($3::int[]), unnest($4::int[]), unnest($5::float8[]), unnest($6::text[]), unnest($7::text[]),
		unnest($8::int[]), unnest($9::timestamptz[]), unnest($10::float8[]), unnest($11::bigint[]), unnest($12::timestamptz[]), unnest($14::bool[]),
		unnest($15::text[]))
		as c (id, generation, attempt, retry_count, retry_in, code, message, instance, started_at, duration_ms, stream_seq, published_at, postponed, wait)
) u
where o.id = u.id and (o.status in ('pending', 'dispatching', 'failed') and ((u.generation, u.attempt) > (o.generation, o.attempt)
		or u.generation = o.generation and u.status = 'dispatched'
		or u.generation = o.generation and u.retry_in is null and (o.status <> 'failed' or o.next_retry_at is not null))
	or o.status = 'dispatched' and u.status = 'failed' and u.generation > o.generation
	or ` + store.AwaitsOwner + ` and u.generation >= o.generation)
	and case when o.status = 'pending' and u.retry_in is not null and u.postponed is not true
		then (u.published_at < (select stream_created from {{schema}}.meta)) is not true else true end`

// settleFirstSuccesses is a cheaper settleRows for the usual case: successful first attempts of rows that are not
// marked yet. It finds rows by seq, whose index the read has just used. The case expression hides the other conditions
// from the planner, which expects no pending row and would compare each one with every outcome.
const settleFirstSuccesses = `
update {{schema}}.outbox o set
	status = 'dispatched', tracked_status = null, attempt = 1, locked_by = ($8::text[])[coalesce(u.instance, 1)], locked_at = u.started_at, started_at = u.started_at,
	duration_ms = u.duration_ms, stream_seq = u.stream_seq, published_at = coalesce(o.published_at, u.published_at), updated_at = now(), settled_at = now(),
	payload = case when o.shares_payload then null else o.payload end
from (select unnest($1::bigint[]), unnest($2::uuid[]), unnest($3::timestamptz[]), unnest($4::float8[]), unnest($5::bigint[]), unnest($6::timestamptz[]), unnest($7::int[]))
	as u (seq, id, started_at, duration_ms, stream_seq, published_at, instance)
where o.seq = u.seq and case when o.id = u.id then o.status = 'pending' and o.generation = 0 end`

// settleFewFirstSuccesses is for up to fewOutcomes rows, for which planning takes longer than the update. So it keeps
// its plan. Without the added condition, a plan made for an empty table would read every row.
const (
	settleFewFirstSuccesses = settleFirstSuccesses + ` and o.seq = any($1)`
	fewOutcomes             = 16 // that plan may compare each row with each outcome
)

// logAttempts adds attempts to the delivery log. It skips purged events, and omits the error text of erased events.
const logAttempts = `
insert into {{schema}}.outbox_attempt (event_id, generation, attempt, instance, started_at, duration_ms, error_code, error_message)
select u.id, u.generation, u.attempt, u.instance, u.started_at, u.duration_ms, u.code,
	case when o.content_type = '` + mesh.ErasedContentType + `' then '' else u.message end
from unnest($1::uuid[], $2::int[], $3::int[], $4::text[], $5::timestamptz[], $6::float8[], $7::text[], $8::text[])
	as u (id, generation, attempt, instance, started_at, duration_ms, code, message)
join {{schema}}.outbox o on o.id = u.id
on conflict do nothing`

// logLateSuccesses adds to the delivery log the successes that changed no row, because the row was already in a later
// generation. A restored NATS gives out an attempt's number again, so a success whose number a failure has taken
// follows the last failure.
const logLateSuccesses = `
insert into {{schema}}.outbox_attempt (event_id, generation, attempt, instance, started_at, duration_ms, error_code, error_message)
select u.id, u.generation, coalesce((
		select max(a.attempt) + 1 from {{schema}}.outbox_attempt a where a.event_id = u.id and a.generation = u.generation and a.error_code <> ''
		having bool_or(a.attempt = u.attempt)), u.attempt),
	($8::text[])[u.instance], u.started_at, u.duration_ms, '', ''
from unnest($1::uuid[], $2::int[], $3::int[], $4::text[], $5::int[], $6::timestamptz[], $7::float8[])
	as u (id, generation, attempt, code, instance, started_at, duration_ms)
join {{schema}}.outbox o on o.id = u.id
where u.code is null and u.generation < o.generation
on conflict do nothing`

// skipLocked is appended to an update by id, such as settleRows, to skip locked rows. See skipLockedMarks for "is true".
const skipLocked = ` and (o.id in (select l.id from {{schema}}.outbox l where l.id = any($1) for update skip locked)) is true`

// settle applies outcome messages and acks them. One bad outcome must not block the others: if Postgres rejects the
// data, settle tries each message alone. If a row is locked, it settles the other rows and naks the messages.
func (s *settler) settle(ctx context.Context, got []outcomeMsg) error {
	if len(got) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.tuning.SettleTimeout)
	defer cancel()
	withoutRows, err := s.failuresWithoutRows(ctx, got)
	unsent := make([]error, len(got))
	if err == nil {
		copying, cancel := context.WithTimeout(ctx, s.tuning.SettleTimeout/4)
		for i := range got { // first, since the outcomes free their lines
			unsent[i] = s.retryWithoutRows(copying, withoutRows[i])
		}
		cancel()
		err = s.applyOutcomes(ctx, got, settleRows)
	}
	locked := isLockTimeout(err)
	if locked {
		s.log.Warn().Err(err).Msg("outbox rows are locked; their outcomes are stored later")
		err = s.applyOutcomes(ctx, got, settleRows+skipLocked)
	}
	switch {
	case err == nil:
		for i, a := range got {
			err := unsent[i]
			if err != nil {
				s.log.Warn().Err(err).Msg("failed events without a row cannot be sent again yet")
			}
			if err != nil || locked {
				a.msg.NakWithDelay(5 * time.Second)
				continue
			}
			if err := a.msg.Ack(); err != nil {
				s.log.Debug().Err(err).Msg("cannot ack outcomes; they will be redelivered")
			}
		}
		return nil
	case !isDataError(err):
		for _, a := range got {
			a.msg.Nak()
		}
		return err
	case len(got) > 1:
		for _, a := range got {
			if err := s.settle(ctx, []outcomeMsg{a}); err != nil {
				return err
			}
		}
		return nil
	default:
		s.log.Error().Err(err).Str("instance", got[0].batch.Instance).Msg("outcomes cannot be stored, their events stay unsettled")
		got[0].msg.TermWithReason("cannot be stored")
		return nil
	}
}

// isDataError reports whether Postgres raised a data exception or a constraint violation, which no retry can fix.
func isDataError(err error) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && (strings.HasPrefix(pg.Code, "22") || strings.HasPrefix(pg.Code, "23"))
}

func (s *settler) applyOutcomes(ctx context.Context, got []outcomeMsg, update string) error {
	unverifiable, err := s.recovery.doubtfulWithoutRows(ctx, got)
	if err != nil {
		return err
	}
	capacity := 0
	for _, a := range got {
		capacity += len(a.batch.Outcomes)
	}
	last := make(map[string]int, capacity) // event id → index in rows
	rows := newSettleColumns(capacity)
	var failed attemptColumns
	var working runningColumns
	var unsure []string
	var unsureGenerations []int
	var unsureSeqs []int64
	var commands commandColumns
	var returned []*wire.Outcome
	var preSessionSuccesses []string // successes of messages from before this session, which NATS may have lost since
	total := 0
	for _, a := range got {
		instance := errortext.Storable(a.batch.Instance)
		for i := range a.batch.Outcomes {
			o := &a.batch.Outcomes[i]
			if why := checkOutcome(o); why != nil {
				s.log.Error().Err(why).Str("event_id", o.EventID).Msg("outcome cannot be stored, ignored")
				continue
			}
			if o.Working != nil {
				working.add(o, instance)
				continue
			}
			if o.Command != "" {
				commands.add(o)
				continue
			}
			if o.IsReturned() {
				returned = append(returned, o)
				continue
			}
			total++
			s.stats.outcome(o)
			if o.Succeeded() && unverifiable[o.EventID] {
				continue
			}
			if s.recovery.checkpoint.isSuspect(o, a.msg) {
				unsure = append(unsure, o.EventID)
				unsureGenerations = append(unsureGenerations, o.Generation)
				unsureSeqs = append(unsureSeqs, int64(o.StreamSeq))
			}
			// An outcome without the inbox header may have no report of its command, although none was lost.
			if o.Succeeded() && a.inbox != "" && o.PublishedAt.Before(s.began) {
				preSessionSuccesses = append(preSessionSuccesses, o.EventID)
			}
			for j := range o.Earlier {
				failed.addEarlier(o.EventID, &o.Earlier[j])
			}
			if !o.Postponed && (!o.Succeeded() || o.Message != "") && !o.InEarlier() {
				failed.add(o, instance)
			}
			if at, twice := last[o.EventID]; !twice {
				last[o.EventID] = rows.add(o, instance)
			} else if rows.supersededBy(at, o) {
				rows.set(at, o, instance)
			}
		}
	}
	// A redelivery raises the row's generation, so the doubtful successes then change nothing.
	if err := s.recovery.recheckOutcomes(ctx, unsure, unsureGenerations, unsureSeqs); err != nil {
		return err
	}
	if err := s.recovery.verifyNotes(ctx, got); err != nil {
		return err
	}
	var settledRows int64
	count := func(tag pgconn.CommandTag) error {
		settledRows += tag.RowsAffected()
		return nil
	}
	batch := s.lease.fenced(3 * time.Second)
	var seqs []int64
	if update == settleRows && rows.allFirstSuccesses() {
		seqs = s.publisher.seqsOf(rows.ids)
	}
	alone := len(failed.ids)+len(working.ids)+len(returned)+len(commands.ids)+len(preSessionSuccesses) == 0
	switch {
	case seqs == nil:
		batch.Queue(s.cfg.Schema.SQL(update), rows.args()...).Exec(count)
	case len(seqs) <= fewOutcomes && alone: // the statements below must not keep their plans
		batch.Queue(forceGenericPlan)
		batch.Queue(s.cfg.Schema.SQL(settleFewFirstSuccesses), rows.firstSuccessArgs(seqs)...).Exec(count)
	default:
		batch.Queue(forceIndexScans)
		batch.Queue(s.cfg.Schema.SQL(settleFirstSuccesses), rows.firstSuccessArgs(seqs)...).Exec(count)
	}
	if len(failed.ids) > 0 {
		batch.Queue(s.cfg.Schema.SQL(logAttempts), failed.args()...)
	}
	if len(working.ids) > 0 {
		batch.Queue(s.cfg.Schema.SQL(recordRunning), working.args()...)
	}
	if len(returned) > 0 {
		line.QueueReturned(batch, s.cfg.Schema, returned, strings.TrimPrefix(update, settleRows))
	}
	if len(commands.ids) > 0 {
		batch.Queue(s.cfg.Schema.SQL(updateCommands+strings.TrimPrefix(update, settleRows)), commands.args()...)
	}
	if len(preSessionSuccesses) > 0 {
		batch.Queue(s.cfg.Schema.SQL(replayUnreported+strings.TrimPrefix(update, settleRows)), store.UUIDs(preSessionSuccesses))
	}
	var woken []line.Key // the relay does not remember the lines that an earlier session has sent
	if holding := s.lines.holdingConsumers(); seqs == nil && len(holding) > 0 {
		batch.Queue(forceIndexScans)
		batch.Queue(s.cfg.Schema.SQL(line.SelectKeys), store.UUIDs(s.lines.notInFlight(rows.ids)), holding).Query(func(rows pgx.Rows) (err error) {
			woken, err = pgx.CollectRows(rows, pgx.RowToStructByPos[line.Key])
			return err
		})
	}
	if err := s.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("settle rows: %w", err)
	}
	s.stats.settled.Add(settledRows)
	if first := settledRows; int(first) < len(rows.ids) {
		batch := s.lease.fenced(3 * time.Second)
		if seqs != nil { // settleFirstSuccesses missed some rows: use the general statement
			batch.Queue(s.cfg.Schema.SQL(update), rows.args()...).Exec(count)
		}
		// Log successes that changed no row because an operator's decision came first.
		batch.Queue(s.cfg.Schema.SQL(logLateSuccesses), rows.lateArgs()...)
		if err := s.lease.commit(ctx, batch); err != nil {
			return fmt.Errorf("settle rows that have changed meanwhile: %w", err)
		}
		s.stats.settled.Add(settledRows - first)
	}
	s.stats.ignored.Add(int64(total) - settledRows)
	s.publisher.settledRows(&rows)
	s.fair.settled(rows.ids)
	s.publisher.returnedRows(returned)
	woken = append(woken, s.strays.answered(got)...)
	s.lines.answered(got, int(settledRows) >= len(last) && len(unverifiable) == 0, update != settleRows, woken)
	return nil
}
