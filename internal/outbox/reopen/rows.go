package reopen

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/outbox/generation"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/topiclog"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
)

const reopenBatch = 2000 // rows scanned per statement

// A lostRow is a candidate for reopening. Either the restored database may lack its effect, or it is in flight, and an
// ordered owner must get it after the lost events.
type lostRow struct {
	Seq           int64
	ID            string
	Generation    int
	Status        string // pending if an earlier session has reopened it
	Transactional bool   // its handler notes the event in the inbox
	Resent        bool   // see [resent]
	FunctionRan   bool   // see [functionRan]
	Copy          bool   // it is a subscriber's copy of a published event
}

// wasReopened reports whether the row is already being sent again, and so counts in the report. An earlier session may
// have reopened it, or an earlier repair that was still running when the database was restored again.
func (row lostRow) wasReopened(l *marks.Loss) bool {
	return row.Status == store.StatusPending || row.Resent || l.Interrupts && row.Generation > 0 && row.Status != "dispatched" && !row.FunctionRan
}

// inStream is the SQL condition that row o has a message in the stream, which its owner has yet to ack.
const inStream = `(o.status = 'dispatching' and coalesce(o.tracked_status, 'dispatching') = 'dispatching' or o.tracked_status = 'failed' and o.next_retry_at is not null)`

// resent is the SQL condition that an earlier session may have reopened and sent row o since the approval, $8 seconds ago.
// That happens to an unordered owner, which gets events during its scan.
const resent = `(o.generation > 0 and o.status in ('pending', 'dispatching', 'failed') and o.updated_at >= now() - $8::float8 * interval '1 s')`

// functionRan is the SQL condition that row o is exhausted, and that its last attempt was a successful run of OnExhausted.
const functionRan = `(o.status = 'failed' and o.next_retry_at is null and (select true from {{schema}}.outbox_attempt a
	where (a.event_id, a.generation, a.attempt) = (o.id, o.generation, o.attempt) and a.error_code = '` + invoke.CodeOnExhaustedRan + `') is true)`

// selectLostRows finds the lost rows among the next $3 rows of consumer $1 after seq $2. It scans by seq, because no index
// covers settled_at. $4 is marks.Reader.Types. The lost period began $5 seconds ago, and ended $6 seconds ago, at time $7.
//
// A row that was settled after the period counts if its handler started before the end, since outcomes can be applied late.
// A row without an attempt does not count: an operator has settled it, so it had no effect.
const selectLostRows = `
select coalesce(max(o.seq), 0), count(*) = $3::int, coalesce(json_agg(json_build_object('Seq', o.seq, 'ID', o.id, 'Generation', o.generation,
		'Status', o.status, 'Transactional', transactional, 'Resent', ` + resent + `, 'FunctionRan', ` + functionRan + `, 'Copy', not ` + store.IsWritten + `) order by o.seq)
	filter (where ` + inStream + ` or ` + resent + ` or o.tracked_status = 'pending' and o.generation > 0 and o.published_at is not null
		or transactional and ` + functionRan + ` and o.updated_at >= now() - $5::float8 * interval '1 s' and o.started_at <= $7
		or transactional and o.status = 'dispatched' and o.attempt > 0 and o.unowned is not true and o.content_type <> '` + mesh.ErasedContentType + `'
			and o.settled_at >= now() - $5::float8 * interval '1 s' and (o.settled_at <= now() - $6::float8 * interval '1 s' or o.started_at <= $7)), '[]')
from (select * from {{schema}}.outbox o where (o.consumer, o.seq) > ($1::text, $2) and o.consumer <= $1::text order by o.consumer, o.seq limit $3::int) o,
	lateral (select coalesce((select $4::text::jsonb) ->> o.event_type, (select $4::text::jsonb) ->> '` + mesh.AnyType + `', 'false')::bool as transactional) t`

// findLost scans one batch of rows after a seq. If more is true, the next batch begins after last.
func (r *Repairer) findLost(ctx context.Context, l *marks.Loss, after int64) (rows []lostRow, last int64, more bool, err error) {
	types, err := json.Marshal(l.Types)
	if err != nil {
		return nil, 0, false, err
	}
	now := r.Mesh.Now()
	since, until := l.Since.Add(-marks.Margin), l.NoticedAt.Add(marks.Margin)
	batch := readcommitted.NewBatch()
	batch.Queue(readcommitted.InIndexOrder)
	batch.Queue(r.Schema.SQL(selectLostRows), l.Consumer, after, reopenBatch, string(types), now.Sub(since).Seconds(), now.Sub(until).Seconds(), until,
		now.Sub(l.ApprovedAt).Seconds()).
		QueryRow(func(row pgx.Row) error { return row.Scan(&last, &more, &rows) })
	err = r.DB.Send(ctx, batch)
	return rows, last, more, err
}

// withoutSuperseded leaves out the handled copies that a rebuild has replaced, or whose shared payload is gone. Without a
// copy it runs no statement, so that only users of topics need grants on their tables.
func (r *Repairer) withoutSuperseded(ctx context.Context, rows []lostRow) ([]lostRow, error) {
	var copies, superseded []int64
	for _, row := range rows {
		if row.Copy && row.Status == "dispatched" {
			copies = append(copies, row.Seq)
		}
	}
	if len(copies) == 0 {
		return rows, nil
	}
	const query = `select array(select o.seq from {{schema}}.outbox o where o.seq = any($1) and (` + topiclog.Superseded + ` or ` + sharedpayload.OfRow + ` is null))`
	err := r.DB.QueryRow(ctx, r.Schema.SQL(query), copies).Scan(&superseded)
	return slices.DeleteFunc(rows, func(row lostRow) bool { return slices.Contains(superseded, row.Seq) }), err
}

// lockLostRows does not wait, because the relay's settle loop locks rows in another order, and the two could deadlock.
//
// A row may have succeeded since it was read. reopenLostRows then reopens it only if its handler is transactional, so
// that the inbox prevents a second effect. A handled row's counts of attempts and retries start again at zero.
const (
	lockLostRows   = `select count(*) from (select from {{schema}}.outbox where seq = any($1) for update nowait) locked`
	reopenLostRows = `
with reopened as (
	update {{schema}}.outbox o set status = 'pending', tracked_status = 'pending', generation = u.next,
		attempt = case when o.status = 'dispatched' then 0 else o.attempt end, retry_count = case when o.status = 'dispatched' then 0 else o.retry_count end,
		next_retry_at = null, settled_at = null, updated_at = now()
	from unnest($1::bigint[], $2::int[], $3::int[], $4::bool[]) u (seq, generation, next, transactional)
	where o.seq = u.seq and case when o.generation = u.generation then (o.status = 'dispatched' or ` + functionRan + `) and u.transactional or ` + inStream + ` end
	returning o.seq
)
select array(select seq from reopened order by seq)`
)

// reopenRows returns the seqs of the rows that it has made pending, in order.
func (r *Repairer) reopenRows(ctx context.Context, owner string, ordered bool, rows []lostRow) ([]int64, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	ids := make([]string, len(rows))
	for i, row := range rows {
		ids[i] = row.ID
	}
	records, err := engine.Of(r.Mesh).Ledger.Records(ctx, owner, ids)
	if err != nil {
		return nil, err
	}
	var seqs, reopened []int64
	var generations, next []int
	var transactional []bool
	for i, row := range rows {
		lost := generation.Lost{Generation: row.Generation, Status: row.Status, Transactional: row.Transactional, Ordered: ordered, FunctionRan: row.FunctionRan}
		if raised, reopen := generation.ForReopening(lost, records[i].Record); reopen {
			seqs = append(seqs, row.Seq)
			generations = append(generations, row.Generation)
			next = append(next, raised)
			transactional = append(transactional, row.Transactional)
		}
	}
	for try := 1; len(seqs) > 0; try++ {
		batch := r.Begin(3 * time.Second)
		batch.Queue(readcommitted.InIndexOrder)
		batch.Queue(r.Schema.SQL(lockLostRows), seqs)
		batch.Queue(r.Schema.SQL(reopenLostRows), seqs, generations, next, transactional).QueryRow(func(row pgx.Row) error { return row.Scan(&reopened) })
		err = r.Commit(ctx, batch)
		if store.SQLState(err) != pgerrcode.LockNotAvailable || try == 5 || retry.Sleep(ctx, 100*time.Millisecond) != nil {
			break
		}
	}
	return reopened, err
}

// These statements tell whether consumer $1 has lost rows that were settled in the last $2 seconds.
const (
	periodStart = `now() - $2::float8 * interval '1 s'`
	// An older row that is still there shows that no purge has come so far.
	hasOlderRow = `
select exists (select from (select * from {{schema}}.outbox where consumer >= $1 order by consumer, seq limit 100) o
	where consumer = $1 and status = 'dispatched' and settled_at < ` + periodStart + `)`
	// The stored time is rounded up to the hour.
	lostWritten = `select coalesce((purged_written ->> $1::text)::timestamptz > ` + periodStart + `, false) from {{schema}}.meta`
	// No purge notes copies. If the period began before the retention ($3), any may be gone. Otherwise the retention must
	// have been raised since, and the log has purged an event of the period that is older than all copies.
	lostCopies = `
select exists (
	select from {{schema}}.topic_subscriber s left join {{schema}}.topic t using (event_type), lateral (
		select coalesce((select logged_at from {{schema}}.outbox where consumer = $1 and status not in ('failed', 'skipped') and logged_at is not null order by seq limit 1),
			'infinity') as logged_at) kept
	where s.consumer = $1 and s.place > 0 and ($3 or t.purged_until > ` + periodStart + ` and t.purged_until < kept.logged_at))`
)

// mayBePurged reports whether the relay may have purged rows of the lost period. The repair cannot send those again.
func (r *Repairer) mayBePurged(ctx context.Context, l *marks.Loss) (purged bool, err error) {
	age := r.Mesh.Now().Sub(l.Since)
	expired := age >= r.Retention
	ask := func(query string, args ...any) (yes bool) {
		if err == nil {
			err = r.DB.QueryRow(ctx, r.Schema.SQL(query), args...).Scan(&yes)
		}
		return yes
	}
	if !expired && ask(hasOlderRow, l.Consumer, age.Seconds()) {
		return false, nil
	}
	purged = ask(lostWritten, l.Consumer, age.Seconds()) || ask(lostCopies, l.Consumer, age.Seconds(), expired) ||
		ask(`select (`+topiclog.CountPurgedCopies+`) > 0`, l.Consumer, l.Since, l.Until, []string{}, "", "")
	if err != nil && store.SQLState(err) != pgerrcode.InsufficientPrivilege { // a relay without the grant has made no copy
		return false, fmt.Errorf("look for purged events of %s: %w", l.Consumer, err)
	}
	return purged, nil
}
