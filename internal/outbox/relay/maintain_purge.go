package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
)

const (
	purgeBatch = 1000 // rows scanned per statement

	// fullScanInterval is the longest time between passes that start at the first row. They find the rows that were not
	// due yet when a pass went by, because they were settled late. Other passes resume where the last one ended.
	fullScanInterval = 24 * time.Hour

	// pausePerKept limits the cost of rereading data that cannot be deleted yet. A short retention makes full scans and
	// passes over the records more frequent, but the time between two of them is at least pausePerKept for each row or
	// record that they must read again. Reading one takes about a hundredth of that time.
	pausePerKept = time.Millisecond
)

// nearlyFullInterval replaces both RecordPurgeInterval and the retention of closed records while the failure bucket is
// nearly full.
const nearlyFullInterval = 10 * time.Minute

// A purger deletes rows, failure records, dead letters and inbox notes that are past their retention.
//
// A failed or otherwise unsettled event keeps its row, record, dead letter and inbox note indefinitely. A compensation
// command keeps its row until it has succeeded or expired. Inbox notes have a longer retention than rows. When the
// failure bucket is nearly full, records of settled events are deleted early to make room for new failures.
type purger struct {
	*session
	uncopied    func() []string // lists the consumers whose old rows a tap may still need
	handingOver func() []string // lists the consumers whose handover to a new owner is unfinished

	cursor     int64     // the seq after which the next pass resumes
	fullScanAt time.Time // when cursor was last reset to 0
	keptRows   int       // rows that were scanned but not deleted since fullScanAt

	recordsPurgedAt time.Time // when the last pass over records ended
	keptRecords     int       // records, dead letters and kept inbox notes read by that pass
}

// purgeLoop purges until ctx ends. Its statements are small and skip locked rows, and it pauses after each for as long
// as the statement took.
func (p *purger) purgeLoop(ctx context.Context) error {
	<-p.copier.Looked() // otherwise the first pass would leave the rows of all taps' sources to the next full scan
	for range retry.NowAndEvery(ctx, store.PurgeInterval(p.cfg.Retention, p.tuning.PurgeInterval)) {
		err := p.purgeRows(ctx)
		if err == nil && time.Since(p.recordsPurgedAt) >= min(p.recordInterval(), nearlyFullInterval) {
			err = p.purgeRecordsAndInbox(ctx)
		}
		if err == nil {
			err = p.purgeKeptEvents(ctx)
		}
		p.health.tasks.Note("purge", err)
		if err != nil && ctx.Err() == nil {
			p.logFault(zerolog.WarnLevel, err).Msg("cannot purge data past its retention, retrying")
		}
	}
	return nil
}

// rereadInterval returns the time between passes that reread the data that earlier passes did not delete. kept is the
// number of such rows or records.
func rereadInterval(retention time.Duration, kept int, longest time.Duration) time.Duration {
	return min(max(store.PurgeInterval(retention, longest), time.Duration(kept)*pausePerKept), longest)
}

func (p *purger) recordInterval() time.Duration {
	return rereadInterval(p.cfg.InboxRetention, p.keptRecords, p.tuning.RecordPurgeInterval)
}

// purgeRows scans in seq order, because no index covers settled_at. It stops before the first row created within the
// retention. Later rows are younger still, unless their transaction ran for that long; a full scan finds those.
//
// The statement locks and deletes rows by ctid, which saves two index searches per row. A row that is updated meanwhile
// gets a new ctid, and so is not deleted.
//
// It notes the consumers that lose written events or a tap's copies, so that a reset or a repair can still warn of them. It
// rounds the time up, so that few statements update table meta.
const purgeRows = `
with looked as materialized (
	select ctid, seq, status in ('dispatched', 'skipped') and settled_at < now() - $3::float8 * interval '1 s' and ` + noOpenCommand + ` as due,
		created_at between now() - $3::float8 * interval '1 s' and now() as young
	from {{schema}}.outbox where seq > $1 order by seq limit $2::int
),
place as (
	select coalesce(min(seq) filter (where young) - 1, max(seq), $1) as seq, count(*) = $2::int and not bool_or(young) as more, count(*) as looked from looked
),
held as materialized (
	select o.ctid from {{schema}}.outbox o
	where o.ctid = any(array(select l.ctid from looked l, place where l.due and l.seq <= place.seq))
		and o.status in ('dispatched', 'skipped') and o.settled_at < now() - $3::float8 * interval '1 s' and ` + noOpenCommand + `
		and not (o.consumer = any($4::text[]) and ` + store.AwaitsOwner + `) and o.consumer <> all($5::text[])
	for update skip locked
),
gone as (
	delete from {{schema}}.outbox o where o.ctid = any(array(select ctid from held))
	returning o.id, o.consumer, o.settled_at, o.status = 'dispatched' and (` + store.IsWritten + ` or o.headers ? '` + taps.Header + `') as written
),
noted as (
	update {{schema}}.meta m set purged_written = m.purged_written || later.times from (
		select jsonb_object_agg(consumer, date_trunc('hour', settled_at) + interval '1 hour') as times
		from (select consumer, max(settled_at) as settled_at from gone where written group by consumer) g
		where settled_at >= coalesce((select (purged_written ->> g.consumer)::timestamptz from {{schema}}.meta), '-infinity')) later
	where later.times is not null
),
attempts as (
	delete from {{schema}}.outbox_attempt a where a.event_id = any(array(select id from gone))
)
select place.seq, place.more, place.looked, (select count(*) from looked where seq <= place.seq), (select count(*) from gone) from place`

// purgeRows deletes settled rows that are past the retention, with their attempts.
func (p *purger) purgeRows(ctx context.Context) error {
	if time.Since(p.fullScanAt) >= rereadInterval(p.cfg.Retention, p.keptRows, fullScanInterval) {
		p.cursor = 0
		p.fullScanAt = time.Now()
		p.keptRows = 0
	}
	for {
		began := time.Now()
		var place, looked, passed, gone int64
		var more bool
		err := p.queryAsyncCommit(ctx, purgeRows, []any{p.cursor, purgeBatch, p.cfg.Retention.Seconds(), p.handingOver(), append([]string{}, p.uncopied()...)}, &place, &more, &looked, &passed, &gone)
		if err != nil {
			return fmt.Errorf("purge rows: %w", err)
		}
		p.cursor = place
		p.keptRows += int(passed - gone)
		p.stats.purged.Add(gone)
		p.stats.purgeScanned.Add(looked)
		if !more {
			return nil
		}
		if err := store.Throttle(ctx, time.Since(began)); err != nil {
			return err
		}
	}
}

// queryAsyncCommit runs a statement that returns one row, and commits asynchronously. If a crash loses the commit, a
// later pass repeats the statement.
func (p *purger) queryAsyncCommit(ctx context.Context, statement string, args []any, dest ...any) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	batch := p.lease.fenced(time.Second)
	batch.Queue(forceIndexScans + `, set_config('synchronous_commit', 'off', true)`)
	batch.Queue(p.cfg.Schema.SQL(statement), args...).QueryRow(func(row pgx.Row) error { return row.Scan(dest...) })
	return p.lease.commit(ctx, batch)
}

// retainedEvents selects the given events that are unsettled or were settled within the retention. Their records, dead
// letters and inbox notes must stay.
const retainedEvents = `
select coalesce(array_agg(o.id::text), '{}') from {{schema}}.outbox o
where o.id = any($1::uuid[]) and not (o.status in ('dispatched', 'skipped') and o.settled_at < now() - $2::float8 * interval '1 s')`

func (p *purger) retainedEvents(ctx context.Context, ids []string, kept time.Duration) (map[string]bool, error) {
	var found []string
	if err := p.db.ByIndex().QueryRow(ctx, p.cfg.Schema.SQL(retainedEvents), store.OnlyUUIDs(ids), kept.Seconds()).Scan(&found); err != nil {
		return nil, fmt.Errorf("look for unsettled events: %w", err)
	}
	set := make(map[string]bool, len(found))
	for _, id := range found {
		set[id] = true
	}
	return set, nil
}

const selectOldInboxRows = `
select ctid::text, subscription, event_id, handled_at from {{schema}}.inbox
where handled_at >= $1 and handled_at < now() - $2::float8 * interval '1 s' order by handled_at limit $3::int`

type oldNote struct {
	Place, Subscription, EventID string
	HandledAt                    time.Time
}

func (p *purger) oldNotes(ctx context.Context, from time.Time) (list []oldNote, err error) {
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	batch.Queue(p.cfg.Schema.SQL(selectOldInboxRows), from, p.cfg.InboxRetention.Seconds(), purgeBatch).Query(func(rows pgx.Rows) (err error) {
		list, err = pgx.CollectRows(rows, pgx.RowToStructByPos[oldNote])
		return err
	})
	err = p.db.Send(ctx, batch)
	return list, err
}

// deleteOldInboxRows finds notes by ctid, because a primary key lookup would read a random page of a large index for
// each note. Another note may have reused a ctid meanwhile, so the statement also checks the event id, subscription and
// age. The case expression hides these conditions from the planner, which can then only join by ctid.
const deleteOldInboxRows = `
with gone as (
	delete from {{schema}}.inbox i
	using unnest($1::text[]::tid[], $2::text[], $3::text[]) as u (place, subscription, event_id)
	where i.ctid = u.place and case when i.event_id = u.event_id
		then i.subscription = u.subscription and i.handled_at < now() - $4::float8 * interval '1 s' end
	returning 1
)
select count(*) from gone`

// purgeInbox deletes old inbox notes. It keeps the notes of events that are unsettled here or have an open failure
// record, because those events may be delivered again at any time.
func (p *purger) purgeInbox(ctx context.Context, open map[string]bool) error {
	if p.keepsInbox.Load() {
		return nil
	}
	from := time.Unix(0, 0)
	for {
		began := time.Now()
		list, err := p.oldNotes(ctx, from)
		if err != nil {
			return fmt.Errorf("read old inbox notes: %w", err)
		}
		ids := make([]string, len(list))
		for i, n := range list {
			ids[i] = n.EventID
		}
		mine, err := p.retainedEvents(ctx, ids, p.cfg.Retention)
		if err != nil {
			return err
		}
		var places, subscriptions, events []string
		for _, n := range list {
			if mine[n.EventID] || open[recordKey(n.Subscription, n.EventID)] {
				continue
			}
			places = append(places, n.Place)
			subscriptions = append(subscriptions, n.Subscription)
			events = append(events, n.EventID)
		}
		p.keptRecords += len(list) - len(places)
		var gone int64
		if len(places) > 0 {
			args := []any{places, subscriptions, events, p.cfg.InboxRetention.Seconds()}
			if err := p.queryAsyncCommit(ctx, deleteOldInboxRows, args, &gone); err != nil {
				return fmt.Errorf("purge notes: %w", err)
			}
		}
		if len(list) < purgeBatch {
			return nil
		}
		if last := list[len(list)-1].HandledAt; last.After(from) {
			from = last
		} else if gone == 0 {
			from = from.Add(time.Microsecond) // all rows of the batch stay and share one timestamp: step past it
		}
		if err := store.Throttle(ctx, time.Since(began)); err != nil {
			return err
		}
	}
}
