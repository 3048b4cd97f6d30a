package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/retry"
	"jetmesh/outbox/internal/store"
)

// Rows are read by their numbers, so a relay relies on numbers that grow. They are reset by `truncate …
// restart identity`, by setval, and in a copy of the database that lacks the sequence's value. Then
// writers draw numbers that exist, and new rows lie where the relay has been.
//
// The working relay notices that within strandedInterval: its session ends, and the next one sets the sequence right when it begins. After a
// truncate it reads no row until then, so that none overtakes one with a lower number.
//
// Statements here name the table before the sequence: a truncate locks them in that order, too.

// A strandedSearch watches the sequence, and finds unsettled rows below the frontier.
type strandedSearch struct {
	*session
	*frontier
	routes *routes
}

// errSequenceReset ends a session: rows may lie where it has been.
var errSequenceReset = errors.New("the outbox's sequence was reset (truncated, restored, or set back)")

// sequenceMargin is how far the sequence is set beyond the highest known number: writers draw numbers meanwhile.
const sequenceMargin = 10_000

// prepareSequence is for the begin of a session, whose first row is low. After a restart of the numbers rows lie below that, and a transaction that
// is open may bring more: these numbers are gaps, so that its events keep their place before younger ones. Of a large table the search for
// stranded rows finds them later.
func (s *strandedSearch) prepareSequence(ctx context.Context, low int64) error {
	drawn, err := s.repairSequence(ctx)
	if err != nil {
		return err
	}
	// Before anything is read, so that they go before younger ones.
	next, found, err := s.findStranded(ctx, 0)
	if err != nil {
		return err
	}
	if found > 0 && next == 0 {
		drawn = max(drawn, low-1)
	}
	if drawn > 0 {
		s.seqGaps.add(1, drawn)
	}
	return nil
}

// repairSequence sets the sequence beyond all rows and beyond meta.relay_low, if it stands below. It returns the number below which some were drawn
// before then, 0 if it did nothing.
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
	return drawn + sequenceMargin/10, nil // some may have been drawn in between
}

// checkSequence compares the sequence with the rows, with the place of the reader, and with the file that it had when the session began: a
// truncate gives it another one.
func (s *strandedSearch) checkSequence(ctx context.Context) error {
	progress := s.progress.Load() // from before the look at the sequence: both go on meanwhile
	var last, highest int64
	var numbers uint32
	err := s.db.QueryRow(ctx, s.cfg.Schema.SQL(`
		select s.last_value, o.highest, pg_relation_filenode('{{schema}}.outbox_seq_seq')
		from (select coalesce(max(seq), 0) as highest from {{schema}}.outbox) o, {{schema}}.outbox_seq_seq s`)).Scan(&last, &highest, &numbers)
	if err != nil {
		return fmt.Errorf("read the outbox's sequence: %w", err)
	}
	if last < max(progress, highest) || numbers != s.sequenceFile {
		return errSequenceReset
	}
	return nil
}

// A stranded row is unsettled and not tracked, though it lies below meta.relay_low: no relay would read it. The relay searches along seq,
// from the bottom to relay_low and again from the bottom, because no index may cover the status (see migration 0001).
//
// The search takes 50 minutes for 10,000,000 rows, and 3 seconds for 10,000. It costs the same at any size: every 3 seconds one statement
// that reads at most 10,000 rows through the index over seq. Measured on Postgres 15 and 2 cores, that took 6 to 14 ms with the pages in
// memory, and 40 to 110 ms without.
const (
	strandedInterval = 3 * time.Second
	strandedBatch    = 10_000
)

// Locked rows are left to the next search.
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
)
select case when count(*) = $2::int then max(seq) + 1 else 0 end, (select count(*) from tracked), array(select distinct consumer from tracked) from looked`

// findStranded looks at the next rows from a number on, and goes on while it finds stranded ones. They are tracked, and published like others that
// have waited. It returns where the next search begins.
func (s *strandedSearch) findStranded(ctx context.Context, from int64) (next, found int64, err error) {
	defer func() {
		if found > 0 {
			s.log.Warn().Int64("events", found).Int64("from_seq", from).Msg("found stranded events behind the relay's position: publishing them")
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
		s.wake.signal()
		if next == 0 {
			return next, found, nil
		}
		if err := store.Throttle(ctx, time.Since(began)); err != nil {
			return next, found, err
		}
	}
}

// strandedLoop looks after the numbers, and searches, until ctx ends.
func (s *strandedSearch) strandedLoop(ctx context.Context) error {
	for range retry.Every(ctx, strandedInterval) {
		err := s.checkSequence(ctx)
		if errors.Is(err, errSequenceReset) {
			return err
		}
		if err == nil {
			s.strandedCursor, _, err = s.findStranded(ctx, s.strandedCursor)
		}
		if err != nil && ctx.Err() == nil {
			s.logFault(zerolog.WarnLevel, err).Msg("cannot check for stranded events, retrying")
		}
	}
	return nil
}
