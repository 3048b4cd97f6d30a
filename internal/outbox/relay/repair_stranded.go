package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/tapcopy"
	"jetmesh/internal/retry"
)

// The relay reads rows in seq order, so it relies on a sequence that only grows. The sequence is reset by `truncate …
// restart identity`, by setval, and in a copy of the database that lacks its value. Writers then take seqs that already
// exist, and new rows appear behind the cursor.
//
// The active relay's probe notices a reset, which ends the session. The next session repairs the sequence.
// After a truncate the relay reads no row until then, so that no row overtakes one with a lower seq.
//
// Statements here name the table before the sequence, because a truncate locks them in that order.

// A strandedSearch detects a reset of the outbox's sequence, and finds the unsettled rows that a reset has left below
// the seq at which the relay reads.
type strandedSearch struct {
	*session
	*readProgress
	routes  *routes
	suspect retry.Signal // the sequence may have been reset
}

// errSequenceReset ends a session, because new rows may lie behind its cursor.
var errSequenceReset = errors.New("the outbox's sequence was reset (truncated, restored, or set back)")

// sequenceMargin is how far past the highest known seq the sequence is set, since writers keep taking seqs meanwhile.
const sequenceMargin = 10_000

// prepareSequence repairs the sequence at the start of a session that reads from low. After a reset, rows lie below
// low, and open transactions may add more. That range is added to seqGaps, so that its events are published before
// newer ones. In a large table, strandedLoop finds them later.
func (s *strandedSearch) prepareSequence(ctx context.Context, low int64) error {
	drawn, err := s.repairSequence(ctx)
	if err != nil {
		return err
	}
	// Search below the watermark before the reader starts, so that the rows found are published before newer ones.
	next, found, err := s.findStranded(ctx, 0)
	if err != nil {
		return err
	}
	if found > 0 && next == 0 {
		drawn = max(drawn, low-1)
	}
	if drawn == 0 {
		return nil
	}
	s.seqGaps.add(1, drawn)
	return s.copier.Rewind(ctx) // now, because a later session finds no sign of the reset
}

// repairSequence advances the sequence past all rows and past meta.relay_low, if it is behind them. It returns an upper
// bound of the seqs taken before the repair, or 0 if no repair was needed.
func (s *strandedSearch) repairSequence(ctx context.Context) (drawn int64, err error) {
	var set int64
	err = s.db.QueryRow(ctx, s.cfg.Schema.SQL(`
		select s.last_value, setval('{{schema}}.outbox_seq_seq', p.place + $1)
		from (
			select greatest((select max(seq) from {{schema}}.outbox), (select relay_low - 1 from {{schema}}.meta)) as place
		) p, {{schema}}.outbox_seq_seq s
		where s.last_value - (not s.is_called)::int < p.place`), sequenceMargin).Scan(&drawn, &set)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("set the sequence of the outbox: %w", err)
	}
	s.log.Warn().Msg("the outbox's sequence was reset: the relay advanced it past all rows")
	return drawn + sequenceMargin/10, nil // writers may have taken seqs between the read and the setval
}

// sequenceState is a row with the columns of a [sequence].
const sequenceState = `(select s.last_value, o.highest, pg_relation_filenode('{{schema}}.outbox_seq_seq') as filenode
	from (select coalesce((select seq from {{schema}}.outbox order by seq desc limit 1), 0) as highest) o, {{schema}}.outbox_seq_seq s) sequence`

// A sequence is the state of the outbox's sequence, with the highest seq of a row.
type sequence struct {
	last, highest int64
	filenode      uint32 // a truncate changes it
}

// wasReset needs the reader's progress from before the query, because the reader and the sequence keep advancing.
func (s *strandedSearch) wasReset(q sequence, progress int64) bool {
	return q.last < max(progress, q.highest) || q.filenode != s.sequenceFile
}

// checkSequence returns errSequenceReset if the sequence was reset.
func (s *strandedSearch) checkSequence(ctx context.Context) error {
	progress := s.progress.Load()
	var q sequence
	if err := s.db.ByIndex().QueryRow(ctx, s.cfg.Schema.SQL(`select * from `+sequenceState)).Scan(&q.last, &q.highest, &q.filenode); err != nil {
		return fmt.Errorf("read the outbox's sequence: %w", err)
	}
	if s.wasReset(q, progress) {
		return errSequenceReset
	}
	return nil
}

// A stranded row is unsettled and untracked although it lies below meta.relay_low, so no relay would read it. To find
// such rows, the relay repeatedly scans by seq from the first row to relay_low. It cannot search by status, because
// that column must not be indexed (see migration 0001).
//
// One pass takes 50 minutes for 10,000,000 rows, and 3 seconds for 10,000. The load is the same at any size: every 3
// seconds, one statement reads at most 10,000 rows through the index on seq. On Postgres 15 with 2 cores that took 6 to
// 14 ms with the pages in memory, and 40 to 110 ms without. While no event arrives, the passes are Tuning.StrandedRest apart.
const (
	strandedInterval = 3 * time.Second
	strandedBatch    = 10_000
)

// trackStranded sets tracked_status on the unsettled rows that lack it, among the next $2 rows below the watermark. It
// leaves locked rows to the next pass.
const trackStranded = `
with looked as materialized (
	select o.seq, o.status in ('pending', 'dispatching') and o.tracked_status is null as stranded
	from {{schema}}.outbox o where o.seq >= $1 and o.seq < (select relay_low from {{schema}}.meta) order by o.seq limit $2::int
),
held as materialized (
	select o.seq from {{schema}}.outbox o
	where o.seq = any(array(select l.seq from looked l where l.stranded)) and o.status in ('pending', 'dispatching') and o.tracked_status is null
	for update skip locked
),
tracked as (
	update {{schema}}.outbox o set tracked_status = o.status where o.seq = any(array(select seq from held)) returning o.consumer
),
rewound as (` + tapcopy.ForgetPlaces + ` and exists (select from tracked))
select case when count(*) = $2::int then max(seq) + 1 else 0 end, (select count(*) from tracked), array(select distinct consumer from tracked) from looked`

// findStranded searches below the watermark for unsettled rows without a tracked_status, from a seq on. It reads one
// batch, and more while it finds any. It sets their tracked_status, so they are published like other waiting rows. next
// is where the following search starts.
func (s *strandedSearch) findStranded(ctx context.Context, from int64) (next, found int64, err error) {
	defer func() {
		if found > 0 {
			s.log.Warn().Int64("events", found).Int64("from_seq", from).Msg("found stranded events behind the relay's position: sending them")
		}
	}()
	for next = from; ; {
		began := time.Now()
		var n int64
		var consumers []string
		batch := s.lease.fenced(time.Second)
		batch.Queue(`select set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`)
		batch.Queue(s.cfg.Schema.SQL(trackStranded), next, strandedBatch).QueryRow(func(row pgx.Row) error { return row.Scan(&next, &n, &consumers) })
		if err := s.lease.commit(ctx, batch); err != nil {
			return next, found, fmt.Errorf("look for stranded rows: %w", err)
		}
		if n == 0 {
			return next, found, nil
		}
		found += n
		s.stats.stranded.Add(n)
		s.routes.rereadWaiting(consumers)
		s.copier.Rescan()
		s.wake.signal()
		if next == 0 {
			return next, found, nil
		}
		if err := store.Throttle(ctx, time.Since(began)); err != nil {
			return next, found, err
		}
	}
}

// strandedLoop checks for a reset of the sequence, and searches for rows that the reader has missed, until ctx ends.
func (s *strandedSearch) strandedLoop(ctx context.Context) error {
	searchAt := time.Now().Add(strandedInterval)
	var restUntil time.Time
	var restingLow int64 // the watermark at the latest search
	for {
		suspect := s.suspect.Wait(ctx, time.Until(searchAt))
		if ctx.Err() != nil {
			return nil
		}
		var err error
		if suspect {
			err = s.checkSequence(ctx)
		}
		if errors.Is(err, errSequenceReset) {
			return err
		}
		if now := time.Now(); !now.Before(searchAt) {
			searchAt = now.Add(strandedInterval)
			low := s.low.Load()
			if err == nil && (s.strandedCursor != 0 || low != restingLow || now.After(restUntil)) {
				restingLow = low
				restUntil = now.Add(s.tuning.StrandedRest)
				s.strandedCursor, _, err = s.findStranded(ctx, s.strandedCursor)
			}
		}
		if err != nil && ctx.Err() == nil {
			restUntil = time.Time{}
			s.logFault(zerolog.WarnLevel, err).Msg("cannot check for stranded events, retrying")
		}
	}
}
