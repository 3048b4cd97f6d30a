package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox/internal/store"
)

// A Backlog describes an outbox's unfinished events and its relay.
type Backlog struct {
	// Pending is the number of events that are committed and not known to be published. Beyond 20,000 in a row it is
	// reckoned from their numbers, see Estimated; of those set aside for an owner that is absent or lags, up to 100,000 count.
	Pending int64
	// Estimated: Pending counts numbers that were drawn, among which are those of transactions that were rolled back.
	Estimated bool
	// OldestPending is the age of the oldest pending event, OldestUnsettled that of the oldest one without an
	// outcome: pending, or published. Failed events, retried or exhausted, have had an outcome. 0 if there is none.
	OldestPending, OldestUnsettled time.Duration
	// Tracked counts the rows that have left the fast path, up to 100,000 of each kind: see [TrackedStates].
	Tracked map[string]int64
	Lease   LeaseState

	oldest oldestAges
}

// oldestAges are those of the oldest unsettled events, by what they wait for: the relay that is to publish them, an owner of
// their consumer that is absent or lags, or their outcome.
type oldestAges struct{ relay, owner, outcome time.Duration }

// OldestUnpublished is the age of the oldest event that waits for the relay, and not for an owner; 0 if there is none.
func (b Backlog) OldestUnpublished() time.Duration { return b.oldest.relay }

// TrackedStates are the keys of [Backlog].Tracked.
var TrackedStates = []string{
	StatusPending,        // wait for an owner that is absent or lags
	StatusDispatching,    // published, without an outcome for 15 s
	StatusFailed,         // their last attempt failed; they are tried again, or are exhausted
	StatusSkipped,        // an operator, or another outbox's event, made them unnecessary
	store.TrackReplay,    // an operator's replay, to be published
	store.TrackRetry,     // failed by an operator, to be published when due
	store.TrackRepublish, // their message was lost, to be published again
	store.TrackRedeliver, // their outcome was lost, to be published again to their owner
}

// A LeaseState says which relay works on an outbox.
type LeaseState struct {
	Holder string        // its mesh's Instance; "" if no relay is active
	Epoch  int64         // +1 with each holder
	Left   time.Duration // until it ends unless it is renewed; negative: it has run out
}

// Held reports whether a relay holds it.
func (l LeaseState) Held() bool { return l.Holder != "" && l.Left > 0 }

const (
	backlogWindow   = 20_000 // rows of one look above relay_low
	backlogWindows  = 25
	maxTrackedCount = 100_000 // of each kind are counted
)

// Backlog looks at the table. It takes some milliseconds however many rows there are, a second at most while no relay works
// and very many were written; bound it by ctx.
func (s Schema) Backlog(ctx context.Context, db SnapshotBeginner) (b Backlog, err error) {
	if err := s.Check(); err != nil {
		return b, err
	}
	err = s.measureWithLease(ctx, db, func(tx pgx.Tx, low int64) error {
		_, err := b.measure(ctx, s, tx, low, 0)
		return err
	}, &b)
	return b, err
}

// measureWithLease reads the lease, and measures in the same transaction. Whatever the statistics of the table are worth, no
// statement may read the whole of it.
func (s Schema) measureWithLease(ctx context.Context, db SnapshotBeginner, measure func(tx pgx.Tx, low int64) error, b *Backlog) error {
	err := pgx.BeginTxFunc(ctx, db, readcommitted.ReadOnly, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('jit', 'off', true)`); err != nil {
			return err
		}
		var low int64
		var left float64
		err := tx.QueryRow(ctx, s.SQL(`
			select coalesce(lease_holder, ''), lease_epoch, coalesce(extract(epoch from lease_until - clock_timestamp()), 0)::float8, relay_low
			from {{schema}}.meta`)).Scan(&b.Lease.Holder, &b.Lease.Epoch, &left, &low)
		if errors.Is(err, pgx.ErrNoRows) {
			return fmt.Errorf("schema %s has no row in its table meta: run `jetmesh migrate validate`", string(s))
		}
		if err != nil {
			return err
		}
		b.Lease.Left = seconds(left)
		return measure(tx, low)
	})
	if err != nil {
		return fmt.Errorf("outbox: look for unsettled events: %w", err)
	}
	return nil
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// Each kind is counted, and its first row found, in the partial index over tracked_status and seq: an index-only scan of at
// most maxTrackedCount entries, and one row. A replay waits since it was asked for.
//
// An equality would let the planner order by seq alone, and read the whole table by the index over it in search of a
// state that no row has: measured, where its statistics are wrong.
const trackedCounts = `
select s.state,
	(select count(*) from (
		select o.seq from {{schema}}.outbox o where o.tracked_status between s.state and s.state order by o.tracked_status, o.seq limit $2
	) o),
	coalesce((
		select extract(epoch from now() - case when o.tracked_status = 'replay' then o.updated_at else o.created_at end)
		from {{schema}}.outbox o where o.tracked_status between s.state and s.state order by o.tracked_status, o.seq limit 1
	), 0)::float8
from unnest($1::text[]) as s (state)`

// Rows that are not tracked lie above relay_low. They are looked at in the order of the unique index over seq, at most
// backlogWindow of them.
const untrackedWindow = `
with w as materialized (
	select o.seq, o.created_at, o.status = 'pending' and o.tracked_status is null as pending, o.status = 'dispatching' and o.tracked_status is null as dispatching
	from {{schema}}.outbox o where o.seq >= $1 order by o.seq limit $2
)
select count(*), coalesce(max(seq), 0), count(*) filter (where pending),
	coalesce(extract(epoch from now() - min(created_at) filter (where pending)), 0)::float8,
	coalesce(extract(epoch from now() - min(created_at) filter (where dispatching)), 0)::float8
from w`

// One probe of the index over seq.
const highestSeq = `select coalesce(max(o.seq), 0) from {{schema}}.outbox o`

// measure looks at the rows from low on; unread is where those begin that no relay has read, 0 where that is not known. It
// returns from where on a later look may begin as long as no relay works.
func (b *Backlog) measure(ctx context.Context, s Schema, tx pgx.Tx, low, unread int64) (next int64, err error) {
	if err := b.measureTracked(ctx, s, tx); err != nil {
		return 0, err
	}
	for range backlogWindows {
		next = low
		var n, last, pending int64
		var oldestPending, oldestDispatching float64
		err := tx.QueryRow(ctx, s.SQL(untrackedWindow), low, backlogWindow).Scan(&n, &last, &pending, &oldestPending, &oldestDispatching)
		if err != nil {
			return 0, err
		}
		b.Pending += pending
		b.oldest.relay, b.oldest.outcome = max(b.oldest.relay, seconds(oldestPending)), max(b.oldest.outcome, seconds(oldestDispatching))
		b.OldestPending = max(b.OldestPending, b.oldest.relay)
		b.OldestUnsettled = max(b.oldest.relay, b.oldest.owner, b.oldest.outcome)
		switch {
		case n < backlogWindow:
			return next, nil
		case unread > 0 && last >= unread || unread == 0 && pending > n/2:
			// From here on nothing was published.
			var highest int64
			if err := tx.QueryRow(ctx, s.SQL(highestSeq)).Scan(&highest); err != nil {
				return 0, err
			}
			b.Pending, b.Estimated = b.Pending+max(highest-last, 0), true
			return next, nil
		}
		low = max(last+1, unread)
	}
	return next, nil
}

func (b *Backlog) measureTracked(ctx context.Context, s Schema, tx pgx.Tx) error {
	rows, err := tx.Query(ctx, s.SQL(trackedCounts), TrackedStates, maxTrackedCount)
	if err != nil {
		return err
	}
	b.Tracked = make(map[string]int64, len(TrackedStates))
	var state string
	var n int64
	var age float64
	_, err = pgx.ForEachRow(rows, []any{&state, &n, &age}, func() error {
		b.Tracked[state] = n
		switch state {
		case StatusPending:
			b.oldest.owner = seconds(age)
		case StatusDispatching, store.TrackReplay, store.TrackRepublish, store.TrackRedeliver:
			b.oldest.outcome = max(b.oldest.outcome, seconds(age))
		}
		if state == StatusPending || state == store.TrackReplay {
			b.Pending += n
			b.OldestPending = max(b.OldestPending, seconds(age))
		}
		return nil
	})
	return err
}
