package operator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
)

// A Backlog describes an outbox's unfinished events and its relay.
type Backlog struct {
	// Pending is the number of committed events that are not known to be sent. Beyond 20,000 consecutive events it
	// is an estimate; see Estimated. It includes at most 100,000 events that wait for an absent or lagging owner.
	Pending int64
	// Estimated reports that Pending was computed from seqs, which includes seqs taken by transactions that rolled
	// back.
	Estimated bool
	// OldestPending is the age of the oldest pending event. OldestUnsettled is the age of the oldest event without an
	// outcome, whether sent or not; a failed event has had an outcome. Both are 0 if there is no such event.
	OldestPending, OldestUnsettled time.Duration
	// Tracked counts the rows in each of the [TrackedStates], up to 100,000 per state.
	Tracked map[string]int64
	Lease   LeaseState

	oldest oldestAges
}

// oldestAges holds the age of the oldest event that waits for the relay, for an absent or lagging owner, and for an
// outcome.
type oldestAges struct{ relay, owner, outcome time.Duration }

// OldestUnpublished is the age of the oldest event that waits for the relay, and not for an owner; 0 if there is none.
func (b Backlog) OldestUnpublished() time.Duration { return b.oldest.relay }

// OldestSent is the age of the oldest event that was sent or replayed, and has no outcome yet; 0 if there is none.
func (b Backlog) OldestSent() time.Duration { return b.oldest.outcome }

// TrackedStates are the keys of [Backlog].Tracked.
var TrackedStates = []string{
	store.StatusPending,     // waiting for an absent or lagging owner
	store.StatusDispatching, // sent, without an outcome for 15 s
	store.StatusFailed,      // the last attempt failed; will be retried, or is exhausted
	store.StatusSkipped,     // skipped by an operator, or as a duplicate of another outbox's event
	store.TrackReplay,       // replayed by an operator, not sent yet
	store.TrackRetry,        // failed by an operator, to be sent when due
	store.TrackRepublish,    // the message was lost, and will be sent again
	store.TrackRedeliver,    // the outcome was lost; will be sent again to the owner
}

// A LeaseState says which relay is active on an outbox.
type LeaseState struct {
	Holder string        // the Instance of the relay's mesh; "" if no relay is active
	Epoch  int64         // increases with each new holder
	Left   time.Duration // time until the lease expires unless renewed; negative once it has expired
}

// Held reports whether a relay holds the lease and it has not expired.
func (l LeaseState) Held() bool { return l.Holder != "" && l.Left > 0 }

const (
	backlogWindow   = 20_000 // rows without a tracked_status that one statement scans
	backlogWindows  = 25
	maxTrackedCount = 100_000 // most rows that are counted for each tracked_status
)

// Backlog measures the outbox's unfinished events. It takes a few milliseconds at any table size, or up to a second if
// very many events were written while no relay was active. Use ctx to limit the time.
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

// measureWithLease reads the lease into b, then calls measure in the same transaction. It disables full table scans,
// because the table's statistics may be stale.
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
		b.Lease.Holder = strings.TrimSuffix(b.Lease.Holder, store.HolderStarting)
		b.Lease.Left = seconds(left)
		return measure(tx, low)
	})
	if err != nil {
		return fmt.Errorf("outbox: look for unsettled events: %w", err)
	}
	return nil
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// countByTrackedStatus counts the rows of each tracked state and finds the age of the first. Each state costs an
// index-only scan of at most maxTrackedCount entries, and one row fetch. A replay's age counts from its request.
//
// It uses "between" because an equality lets the planner order by seq alone. With stale statistics, Postgres then
// scanned the whole table for a state that no row had.
const countByTrackedStatus = `
select s.state,
	(select count(*) from (
		select o.seq from {{schema}}.outbox o where o.tracked_status between s.state and s.state order by o.tracked_status, o.seq limit $2
	) o),
	coalesce((
		select extract(epoch from now() - case when o.tracked_status = 'replay' then o.updated_at else o.created_at end)
		from {{schema}}.outbox o where o.tracked_status between s.state and s.state order by o.tracked_status, o.seq limit 1
	), 0)::float8
from unnest($1::text[]) as s (state)`

// summarizeRowWindow summarises up to $2 rows from seq $1 on, to find the unsettled rows that have no tracked_status.
// All such rows have seq >= meta.relay_low.
const summarizeRowWindow = `
with w as materialized (
	select o.seq, o.created_at, o.status = 'pending' and o.tracked_status is null as pending, o.status = 'dispatching' and o.tracked_status is null as dispatching
	from {{schema}}.outbox o where o.seq >= $1 order by o.seq limit $2
)
select count(*), coalesce(max(seq), 0), count(*) filter (where pending),
	coalesce(extract(epoch from now() - min(created_at) filter (where pending)), 0)::float8,
	coalesce(extract(epoch from now() - min(created_at) filter (where dispatching)), 0)::float8
from w`

// selectHighestSeq selects the outbox's highest seq, with one index lookup.
const selectHighestSeq = `select coalesce(max(o.seq), 0) from {{schema}}.outbox o`

// measure fills in b from the tracked rows and the rows from low on. unread is the first seq that no relay has read, or
// 0 if unknown. It returns the seq at which a later call may start, as long as no relay becomes active.
func (b *Backlog) measure(ctx context.Context, s Schema, tx pgx.Tx, low, unread int64) (next int64, err error) {
	if err := b.measureTracked(ctx, s, tx); err != nil {
		return 0, err
	}
	for range backlogWindows {
		next = low
		var n, last, pending int64
		var oldestPending, oldestDispatching float64
		err := tx.QueryRow(ctx, s.SQL(summarizeRowWindow), low, backlogWindow).Scan(&n, &last, &pending, &oldestPending, &oldestDispatching)
		if err != nil {
			return 0, err
		}
		b.Pending += pending
		b.oldest.relay = max(b.oldest.relay, seconds(oldestPending))
		b.oldest.outcome = max(b.oldest.outcome, seconds(oldestDispatching))
		b.OldestPending = max(b.OldestPending, b.oldest.relay)
		b.OldestUnsettled = max(b.oldest.relay, b.oldest.owner, b.oldest.outcome)
		switch {
		case n < backlogWindow:
			return next, nil
		case unread > 0 && last >= unread || unread == 0 && pending > n/2:
			// Nothing beyond this window was published, so estimate the rest from the highest seq.
			var highest int64
			if err := tx.QueryRow(ctx, s.SQL(selectHighestSeq)).Scan(&highest); err != nil {
				return 0, err
			}
			b.Pending += max(highest-last, 0)
			b.Estimated = true
			return next, nil
		}
		low = max(last+1, unread)
	}
	return next, nil
}

func (b *Backlog) measureTracked(ctx context.Context, s Schema, tx pgx.Tx) error {
	rows, err := tx.Query(ctx, s.SQL(countByTrackedStatus), TrackedStates, maxTrackedCount)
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
		case store.StatusPending:
			b.oldest.owner = seconds(age)
		case store.StatusDispatching, store.TrackReplay, store.TrackRepublish, store.TrackRedeliver:
			b.oldest.outcome = max(b.oldest.outcome, seconds(age))
		}
		if state == store.StatusPending || state == store.TrackReplay {
			b.Pending += n
			b.OldestPending = max(b.OldestPending, seconds(age))
		}
		return nil
	})
	return err
}
