package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// A sweep lets meta.relay_low advance, where a new relay begins to read: a row that lies below the place that the relay had
// reached one interval ago, and is unsettled still, becomes tracked. It goes in steps, between which outcomes are applied: a row
// costs it as much as a settlement, and there may be a million that wait for a consumer that is away.
type sweep struct {
	*settler
	nextUpTo  int64 // when the interval began
	at        time.Time
	upTo      int64 // this sweep's end
	storedLow int64 // meta.relay_low
}

// trackInterval is the time between sweeps.
var trackInterval = 15 * time.Second

const (
	sweepStepInterval = 100 * time.Millisecond // between steps
	maxSweepScan      = 10_000                 // numbers that one step looks at
	maxSweepRows      = 1000                   // rows that it tracks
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
	if now := time.Now(); now.Sub(w.at) >= trackInterval && w.low.Load() >= w.upTo {
		w.upTo, w.nextUpTo, w.at = w.nextUpTo, w.settler.markedUpTo(), now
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

// advance tracks the next rows below lastSeqAtListing, and stores the position.
func (w *sweep) advance(ctx context.Context) error {
	w.sweeping.Lock()
	defer w.sweeping.Unlock()
	low := w.low.Load()
	if low < w.upTo {
		batch, scale := w.asyncBatch(), int64(w.toPostgres.scale())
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
	// A row that may still come must be found by a new relay.
	if seq, any := w.seqGaps.lowest(); any {
		low = min(low, seq)
	}
	if low <= w.storedLow {
		return nil
	}
	batch := w.asyncBatch()
	batch.Queue(w.cfg.Schema.SQL(`update {{schema}}.meta set relay_low = $1 where relay_low < $1`), low)
	if err := w.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("note progress: %w", err)
	}
	w.storedLow = low
	return nil
}

// asyncBatch begins a transaction that does not wait for the disk: work lost in a crash is done again, the earlier step no later than the next.
func (w *sweep) asyncBatch() *pgx.Batch {
	batch := w.lease.fenced(3 * time.Second)
	batch.Queue(forceIndexScans)
	batch.Queue(`select set_config('synchronous_commit', 'off', true)`)
	return batch
}

// trackPassed tracks the rows that the reader has passed just now, as far as it told. Locked rows are left to the sweep.
func (w *sweep) trackPassed(ctx context.Context) error {
	var seqs []int64
	for range len(w.passedSeqs) {
		seqs = append(seqs, <-w.passedSeqs)
	}
	if len(seqs) == 0 {
		return nil
	}
	batch := w.asyncBatch()
	batch.Queue(w.cfg.Schema.SQL(`
		update {{schema}}.outbox o set tracked_status = o.status
		where o.status = 'pending' and o.tracked_status is null and o.seq = any(array(select l.seq from {{schema}}.outbox l where l.seq = any($1) for update skip locked))`), seqs)
	if err := w.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("track waiting rows: %w", err)
	}
	return nil
}
