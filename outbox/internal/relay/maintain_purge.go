package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/retry"
	"jetmesh/outbox/internal/store"
)

const (
	purgeBatch = 1000 // rows scanned per statement

	// fullScanInterval is the time between purge passes that start at the first row. They find rows that were settled
	// long after they were written. Other passes resume where the last one ended.
	fullScanInterval = 24 * time.Hour
)

var (
	purgeInterval       = time.Minute // time between purges of outbox rows
	recordPurgeInterval = time.Hour   // time between purges of records, dead letters and the inbox; each reads all records
)

// nearlyFullInterval replaces both recordPurgeInterval and the retention of closed records while the failure bucket is
// nearly full.
const nearlyFullInterval = 10 * time.Minute

// A purger deletes rows, failure records, dead letters and inbox notes that are past their retention.
//
// A failed or otherwise unsettled event keeps its row, record, dead letter and inbox note indefinitely. A compensation
// command keeps its row until the command has ended. Inbox notes have a longer retention than rows. When the failure
// bucket is nearly full, records of settled events are deleted early to make room for new failures.
type purger struct {
	*session
	handingOver func() []string // lists the consumers whose rows a new owner still has to get

	cursor     int64     // the seq after which the next pass resumes
	fullScanAt time.Time // when cursor was last reset to 0

	recordsPurgedAt time.Time // when the last pass over records ended
}

// purgeLoop purges until ctx ends. Its statements are small and skip locked rows, and it pauses after each for as long
// as the statement took.
func (p *purger) purgeLoop(ctx context.Context) error {
	for range retry.NowAndEvery(ctx, purgeInterval) {
		err := p.purgeRows(ctx)
		if err == nil && time.Since(p.recordsPurgedAt) >= min(recordPurgeInterval, nearlyFullInterval) {
			err = p.purgeRecordsAndInbox(ctx)
		}
		if err != nil && ctx.Err() == nil {
			p.logFault(zerolog.WarnLevel, err).Msg("cannot purge data past its retention, retrying")
		}
	}
	return nil
}

// purgeRows scans in seq order, because no index covers settled_at. It stops before the first row created within the
// retention. Later rows are younger still, unless their transaction ran for that long; a full scan finds those.
const purgeRows = `
with looked as materialized (
	select seq, status in ('dispatched', 'skipped') and settled_at < now() - $3::float8 * interval '1 s' and ` + noOpenCommand + ` as due,
		created_at between now() - $3::float8 * interval '1 s' and now() as young
	from {{schema}}.outbox where seq > $1 order by seq limit $2::int
),
place as (
	select coalesce(min(seq) filter (where young) - 1, max(seq), $1) as seq, count(*) = $2::int and not bool_or(young) as more, count(*) as looked from looked
),
held as materialized (
	select o.seq from {{schema}}.outbox o
	where o.seq = any(array(select l.seq from looked l, place where l.due and l.seq <= place.seq))
		and o.status in ('dispatched', 'skipped') and o.settled_at < now() - $3::float8 * interval '1 s' and ` + noOpenCommand + `
		and not (o.consumer = any($4::text[]) and ` + store.AwaitsOwner + `)
	for update skip locked
),
gone as (
	delete from {{schema}}.outbox o where o.seq = any(array(select seq from held)) returning o.id
),
attempts as (
	delete from {{schema}}.outbox_attempt a where a.event_id = any(array(select id from gone))
)
select place.seq, place.more, place.looked, (select count(*) from gone) from place`

// purgeRows deletes settled rows that are past the retention, with their attempts.
func (p *purger) purgeRows(ctx context.Context) error {
	if time.Since(p.fullScanAt) >= fullScanInterval {
		p.cursor, p.fullScanAt = 0, time.Now()
	}
	for {
		began := time.Now()
		var place, looked, gone int64
		var more bool
		err := p.queryAsyncCommit(ctx, purgeRows, []any{p.cursor, purgeBatch, p.cfg.Retention.Seconds(), p.handingOver()}, &place, &more, &looked, &gone)
		if err != nil {
			return fmt.Errorf("purge rows: %w", err)
		}
		p.cursor = place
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
	batch.Queue(`select set_config('synchronous_commit', 'off', true)`)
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
	if err := p.db.QueryRow(ctx, p.cfg.Schema.SQL(retainedEvents), store.OnlyUUIDs(ids), kept.Seconds()).Scan(&found); err != nil {
		return nil, fmt.Errorf("look for unsettled events: %w", err)
	}
	set := make(map[string]bool, len(found))
	for _, id := range found {
		set[id] = true
	}
	return set, nil
}

const selectOldInboxRows = `
select subscription, consumer, event_type, key, event_id, handled_at from {{schema}}.inbox
where handled_at >= $1 and handled_at < now() - $2::float8 * interval '1 s' order by handled_at limit $3::int`

// purgeInbox deletes old inbox notes. It keeps the notes of events that are unsettled here or have an open failure
// record, because those events may be delivered again at any time.
func (p *purger) purgeInbox(ctx context.Context, open map[string]bool) error {
	from := time.Unix(0, 0)
	for {
		began := time.Now()
		type old struct {
			Subscription, Consumer, EventType, Key, EventID string
			HandledAt                                       time.Time
		}
		list, err := store.QueryAll(ctx, p.db, pgx.RowToStructByPos[old], p.cfg.Schema.SQL(selectOldInboxRows), from, p.cfg.InboxRetention.Seconds(), purgeBatch)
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
		var subscriptions, consumers, types, keys []string
		for _, n := range list {
			if mine[n.EventID] || open[recordKey(n.Subscription, n.EventID)] {
				continue
			}
			subscriptions, consumers = append(subscriptions, n.Subscription), append(consumers, n.Consumer)
			types, keys = append(types, n.EventType), append(keys, n.Key)
		}
		var gone int64
		if len(keys) > 0 {
			if err := p.queryAsyncCommit(ctx, store.DeleteInboxNotes, []any{subscriptions, consumers, types, keys}, &gone); err != nil {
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
