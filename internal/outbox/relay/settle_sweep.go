package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// A sweep advances the watermark meta.relay_low, where a new relay starts reading. It sets tracked_status on each row
// that is still unsettled one TrackInterval after the relay read it, so that an index finds the row. Setting
// tracked_status costs as much as settling the row, and a million rows may wait for an absent consumer. So the sweep
// works in small steps, and settleLoop applies outcomes in between.
type sweep struct {
	*settler
	nextUpTo  int64 // the relay's position when this interval began; the next sweep ends there
	at        time.Time
	upTo      int64 // the seq at which the current sweep ends
	storedLow int64 // the value last written to meta.relay_low
}

const (
	sweepStepInterval = 100 * time.Millisecond
	maxSweepScan      = 10_000 // seqs scanned per step
	maxSweepRows      = 1000   // most rows that get a tracked_status in one step
)

const trackRows = `
with looked as materialized (
	select o.seq from {{schema}}.outbox o where o.seq >= $1 and o.seq < $2 and o.status in ('pending', 'dispatching') and o.tracked_status is null
	order by o.seq limit $3::int
),
tracked as (
	update {{schema}}.outbox o set tracked_status = o.status
	where o.seq = any(array(select seq from looked)) and o.status in ('pending', 'dispatching') and o.tracked_status is null
)
select case when count(*) = $3::int then max(seq) + 1 else $2 end from looked`

func (w *sweep) step(ctx context.Context) error {
	if err := errors.Join(w.correctClockJump(ctx), w.trackPassed(ctx)); err != nil {
		return err
	}
	if now := time.Now(); now.Sub(w.at) >= w.tuning.TrackInterval && w.low.Load() >= w.upTo {
		w.upTo = w.nextUpTo
		w.nextUpTo = w.settler.markedUpTo()
		w.at = now
	}
	return w.advance(ctx)
}

// finalSweepTimeout bounds the last sweep, for which the next relay waits.
const finalSweepTimeout = 500 * time.Millisecond

// finish stores the position of a relay that stops, so that the next one need not read the same rows again.
func (w *sweep) finish(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*finalSweepTimeout)
	defer cancel()
	w.upTo = w.settler.markedUpTo()
	for began := time.Now(); w.low.Load() < w.upTo && time.Since(began) < finalSweepTimeout; {
		if err := w.advance(ctx); err != nil {
			w.log.Debug().Err(err).Msg("cannot store the relay's position; the next relay starts earlier")
			return
		}
	}
}

// advance sets tracked_status on the next unsettled rows below upTo, and stores the new watermark.
func (w *sweep) advance(ctx context.Context) error {
	w.sweeping.Lock()
	defer w.sweeping.Unlock()
	low := w.low.Load()
	if low < w.upTo {
		batch := w.asyncCommitBatch()
		scale := int64(w.toPostgres.scale())
		batch.Queue(w.cfg.Schema.SQL(trackRows), low, min(low+maxSweepScan*scale, w.upTo), maxSweepRows*scale).QueryRow(func(row pgx.Row) error { return row.Scan(&low) })
		if err := w.lease.commit(ctx, batch); isLockTimeout(err) {
			w.log.Warn().Err(err).Msg("outbox rows are locked; a relay takeover would take longer")
			w.upTo = low
			return nil
		} else if err != nil {
			return fmt.Errorf("track rows: %w", err)
		}
		w.low.Store(low)
	}
	// Keep the watermark at or below the lowest missing seq, so that a new relay finds rows that commit late.
	if seq, ok := w.seqGaps.lowest(); ok {
		low = min(low, seq)
	}
	if low <= w.storedLow {
		return nil
	}
	batch := w.asyncCommitBatch()
	batch.Queue(w.cfg.Schema.SQL(`update {{schema}}.meta set relay_low = $1 where relay_low < $1`), low)
	if err := w.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("note progress: %w", err)
	}
	w.storedLow = low
	return nil
}

// asyncCommitBatch begins a transaction that checks the lease and commits asynchronously. If a crash loses a step, the
// sweep repeats it. The WAL is written in order, so a crash that loses one step also loses all later ones.
func (w *sweep) asyncCommitBatch() *pgx.Batch {
	batch := w.lease.fenced(3 * time.Second)
	batch.Queue(forceIndexScans)
	batch.Queue(`select set_config('synchronous_commit', 'off', true)`)
	return batch
}

// trackPassed sets tracked_status on the unpublished rows that the reader has queued in passedSeqs. It leaves locked
// rows to a later step.
func (w *sweep) trackPassed(ctx context.Context) error {
	var seqs []int64
	for range len(w.passedSeqs) {
		seqs = append(seqs, <-w.passedSeqs)
	}
	if len(seqs) == 0 {
		return nil
	}
	batch := w.asyncCommitBatch()
	batch.Queue(w.cfg.Schema.SQL(`
		update {{schema}}.outbox o set tracked_status = o.status
		where o.status = 'pending' and o.tracked_status is null and o.seq = any(array(select l.seq from {{schema}}.outbox l where l.seq = any($1) for update skip locked))`), seqs)
	if err := w.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("track waiting rows: %w", err)
	}
	return nil
}
