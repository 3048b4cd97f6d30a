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
	purgeBatch = 1000 // rows that one statement looks at

	// fullScanInterval is the time between walks over all rows, for those that were settled long after they were
	// written: they lie where nothing else is left to purge. Between them a pass goes on where the last one ended.
	fullScanInterval = 24 * time.Hour
)

var (
	purgeInterval       = time.Minute // between passes over rows
	recordPurgeInterval = time.Hour   // between passes over records, dead letters and notes, each of which reads all records
)

// nearlyFullInterval is the time between these passes while the bucket of failure records is nearly full. A record then outlives its settled event by no more.
const nearlyFullInterval = 10 * time.Minute

// A purger deletes data that has been settled for the retention, or whose event is gone. A failed or
// otherwise unsettled event keeps its row, its record and its dead letter for ever, and one of a compensation command its row until the
// command has ended; a note in the inbox
// is kept for longer than these, and as long as its event is not settled. Records of settled events go
// earlier when their bucket is nearly full: the room is for records that need an operator.
type purger struct {
	*session
	handingOver func() []string // consumers whose unowned rows stay for their owner

	cursor     int64     // up to this seq nothing is left to purge that a pass would find
	fullScanAt time.Time // when it was at the bottom

	recordsPurgedAt time.Time // when the last pass over records ended
}

// purgeLoop purges until ctx ends. Its statements are small, skip locked rows, and pause for as long as they took.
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

// purgeRows walks by seq, in which order rows were written, since no index knows when they were settled. It ends below the
// first row that is younger than the retention. Later rows cannot have been settled earlier,
// but for the rows of transactions that took as long; a walk finds them.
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

// purgeRows purges rows and their attempts.
func (p *purger) purgeRows(ctx context.Context) error {
	if time.Since(p.fullScanAt) >= fullScanInterval {
		p.cursor, p.fullScanAt = 0, time.Now()
	}
	for {
		began := time.Now()
		var place, looked, gone int64
		var more bool
		err := p.runAsync(ctx, purgeRows, []any{p.cursor, purgeBatch, p.cfg.Retention.Seconds(), p.handingOver()}, &place, &more, &looked, &gone)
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

// runAsync runs a statement that gives one row. Its effect need not survive a crash, because the statement is repeated.
func (p *purger) runAsync(ctx context.Context, statement string, args []any, dest ...any) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	batch := p.lease.fenced(time.Second)
	batch.Queue(`select set_config('synchronous_commit', 'off', true)`)
	batch.Queue(p.cfg.Schema.SQL(statement), args...).QueryRow(func(row pgx.Row) error { return row.Scan(dest...) })
	return p.lease.commit(ctx, batch)
}

// retainedEvents finds, among events, those that are not settled, or not for long enough: whose records, dead
// letters and notes must stay.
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

const oldNotes = `
select subscription, consumer, event_type, key, event_id, handled_at from {{schema}}.inbox
where handled_at >= $1 and handled_at < now() - $2::float8 * interval '1 s' order by handled_at limit $3::int`

// purgeInbox purges the inbox, but for the notes of events that are not settled where they were handled: such an event may
// be delivered again at any time.
func (p *purger) purgeInbox(ctx context.Context, open map[string]bool) error {
	from := time.Unix(0, 0)
	for {
		began := time.Now()
		type old struct {
			Subscription, Consumer, EventType, Key, EventID string
			HandledAt                                       time.Time
		}
		list, err := store.QueryAll(ctx, p.db, pgx.RowToStructByPos[old], p.cfg.Schema.SQL(oldNotes), from, p.cfg.InboxRetention.Seconds(), purgeBatch)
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
			if err := p.runAsync(ctx, store.DeleteInboxNotes, []any{subscriptions, consumers, types, keys}, &gone); err != nil {
				return fmt.Errorf("purge notes: %w", err)
			}
		}
		if len(list) < purgeBatch {
			return nil
		}
		if last := list[len(list)-1].HandledAt; last.After(from) {
			from = last
		} else if gone == 0 {
			from = from.Add(time.Microsecond) // a thousand of one instant, all to be kept
		}
		if err := store.Throttle(ctx, time.Since(began)); err != nil {
			return err
		}
	}
}
