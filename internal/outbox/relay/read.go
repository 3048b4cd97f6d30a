package relay

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/outbox/line"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
)

// A readProgress holds the seqs up to which the relay has processed the outbox table. The reader advances progress, and
// the sweep later advances low.
type readProgress struct {
	progress      atomic.Int64 // rows up to this seq were handed to the publisher or need no publish
	low           atomic.Int64 // every row below this seq is settled, has a tracked_status, or is awaited in seqGaps
	highestMarked atomic.Int64 // a dispatching row above this seq always has a tracked_status
	rounds        atomic.Int64 // of the reader's loop
	seqGaps       seqGaps
	sweeping      slowlock.Mutex // keeps the sweep from running during a query for late commits
	passedSeqs    chan int64     // seqs of rows left unpublished, which the sweep gives a tracked_status early
	sequenceFile  uint32         // filenode of the outbox's sequence; changes when the sequence is restarted
}

// A reader finds the rows to publish.
type reader struct {
	*session
	*readProgress
	routes     *routes
	watcher    *routeWatcher
	publisher  *publisher
	lines      *lines
	fair       *fairness
	maxPayload int

	cursor        int64 // every seq up to this one was read, or is recorded as missing in seqGaps
	largePayloads bool  // the latest rows had large payloads, so the next read counts bytes
	highestSent   int64 // highest seq handed to the publisher
	skipScanned   int64 // last seq that method skip scanned when it stopped early
	prefetch      *prefetch

	waiting    map[string]int64 // by consumer: the last seq read among its waiting rows; see read_waiting.go
	passed     map[string]int64 // by consumer: seq of the first row that was left unpublished
	ahead      map[string]int64 // by consumer: how far readAhead has read beyond the cursor
	served     map[string]bool  // consumers that had rows in the latest batch
	aheadPacer queryPacer

	replays, retries, republish, redeliver statusScan // one scan per tracked_status that needs another publish
	owesScans                              bool       // the next wake-up must scan, even if it is for new rows
}

// read finds rows and publishes them until ctx ends. Each round does a bounded part of every kind of read, so that a
// backlog cannot starve late commits or other consumers.
func (r *reader) read(ctx context.Context) error {
	defer r.endPrefetch()
	defer r.fair.stop()
	gapPacer := queryPacer{maxPause: r.cfg.PollInterval}
	resting := false
	for ctx.Err() == nil {
		r.rounds.Add(1)
		if err := r.publisher.repeat(ctx); err != nil {
			return err
		}
		if err := r.mayPublish(); err != nil {
			return err
		}
		// Waiting rows go first, because newer rows of their consumer wait behind them.
		waiting, err := r.readAllWaiting(ctx)
		if err != nil {
			return err
		}
		lined, err := r.lines.serve(ctx)
		if err != nil {
			return err
		}
		if resting && !waiting && !lined {
			if resting, err = r.sleep(ctx, &gapPacer); err != nil {
				return err
			}
			continue
		}
		resting = false
		arrived, more, err := r.readNext(ctx)
		if err != nil {
			return err
		}
		if !more {
			clear(r.ahead)
		} else if err := r.readAhead(ctx); err != nil {
			return err
		}
		more = more || waiting
		if arrived > 0 {
			gapPacer.resetPause()
		}
		if !r.seqGaps.empty() && gapPacer.due() {
			began := time.Now()
			found, truncated, err := r.readGaps(ctx)
			if err != nil {
				return err
			}
			gapPacer.done(time.Since(began), found > 0)
			if truncated { // the query for late commits hit its limit: repeat it soon
				gapPacer.resetPause()
				more = true
			}
		}
		decided, err := r.readDecided(ctx)
		if err != nil {
			return err
		}
		served, err := r.serveTurns(ctx)
		if err != nil {
			return err
		}
		if lined, err = r.lines.serve(ctx); err != nil {
			return err
		}
		if more || decided || served || lined {
			continue
		}
		if resting, err = r.sleep(ctx, &gapPacer); err != nil {
			return err
		}
	}
	return nil
}

// sleep waits until there may be work. resting means that there is certainly none.
func (r *reader) sleep(ctx context.Context, gapPacer *queryPacer) (resting bool, err error) {
	maxWait := r.cfg.PollInterval
	gaps := !r.seqGaps.empty()
	if gaps {
		maxWait = gapPacer.wait()
	}
	maxWait = min(maxWait, r.lines.pause())
	if at, waiting := r.publisher.nextRepeat(); waiting {
		maxWait = min(maxWait, max(time.Until(at), time.Millisecond))
	}
	if r.replays.skipped { // the wake-up may have been for a replay, so do not sleep past the next scan
		maxWait = min(maxWait, max(time.Until(r.replays.next), time.Millisecond))
	}
	end, err := r.wake.wait(ctx, maxWait)
	r.publisher.idle()
	if end == woken { // perhaps by a late commit
		gapPacer.resetPause()
	}
	return end == rested && !gaps && !r.replays.skipped, err // the probe does not see late commits
}

// A queryPacer spaces out a repeated query. The pause is short after rows arrive and doubles while the query finds
// nothing. The query never takes more than a tenth of the time.
type queryPacer struct {
	maxPause, pause time.Duration
	last            time.Time
}

const minPacerPause = 10 * time.Millisecond

func (p *queryPacer) resetPause() { p.pause = minPacerPause }
func (p *queryPacer) due() bool   { return time.Since(p.last) >= p.pause }
func (p *queryPacer) wait() time.Duration {
	return max(p.pause-time.Since(p.last), time.Millisecond)
}

func (p *queryPacer) done(took time.Duration, found bool) {
	p.last = time.Now()
	p.pause = retry.Next(p.pause, 2*minPacerPause, p.maxPause)
	if found {
		p.pause = minPacerPause
	}
	p.pause = max(p.pause, 10*took)
}

// readGaps publishes the rows that committed late, after the cursor had passed their seqs.
func (r *reader) readGaps(ctx context.Context) (found int, more bool, err error) {
	items, more, err := r.queryGaps(ctx)
	if err != nil {
		return 0, false, err
	}
	return len(items), more, r.publish(ctx, items)
}

// queryGaps reads the rows that committed after the cursor had passed their seqs, and removes those seqs from seqGaps.
// It blocks the sweep meanwhile, which could otherwise move the watermark past such a row between these two steps.
func (r *reader) queryGaps(ctx context.Context) (items []*item, more bool, err error) {
	r.sweeping.Lock()
	defer r.sweeping.Unlock()
	from, to := r.seqGaps.ranges()
	// The order and limit make Postgres look up each range of missing seqs in the index. It expects almost no pending
	// rows, and would otherwise scan the whole table.
	q := r.newQuery(`unnest($2::bigint[], $3::bigint[]) as gap (a, b)
		cross join lateral (select * from {{schema}}.outbox r where r.seq between gap.a and gap.b and r.status = 'pending' order by r.seq limit $1) r`, from, to)
	// Take the snapshot before the read, so that every transaction it shows as ended has also ended for the read. The
	// snapshot's xmax cannot serve as the next id, because transactions with higher ids may be open.
	var oldest, next int64
	q.first = func(batch *pgx.Batch) {
		batch.Queue(`select pg_snapshot_xmin(s)::text::bigint, case when $1 then pg_current_xact_id()::text::bigint else 0 end from pg_current_snapshot() s`,
			r.seqGaps.hasUnchecked()).QueryRow(func(row pgx.Row) error { return row.Scan(&oldest, &next) })
	}
	got, err := r.readRows(ctx, q)
	if err != nil {
		return nil, false, err
	}
	r.recordSizes(got)
	items, more = got.items, got.more
	upTo := int64(math.MaxInt64)
	if more {
		upTo = items[len(items)-1].seq
	}
	var found, below []int64
	for _, it := range items {
		found = append(found, it.seq)
		if it.seq < r.low.Load() {
			below = append(below, it.seq)
		}
	}
	// These rows lie below the watermark, so set their tracked_status here: the sweep will not return to them.
	if err := r.trackPending(ctx, below); err != nil {
		return nil, false, err
	}
	r.seqGaps.applyResult(found, upTo, uint64(oldest), uint64(next))
	return items, more, nil
}

// publish hands rows to the publisher. It passes over rows whose consumer accepts no events now or has older rows
// waiting.
func (r *reader) publish(ctx context.Context, items []*item) error {
	return r.handToPublisher(ctx, items, true)
}

// send hands rows to the publisher without checking their route; the caller has done that.
func (r *reader) send(ctx context.Context, items []*item) error {
	return r.handToPublisher(ctx, items, false)
}

// handToPublisher implements publish and send. It marks rows that can never be published as failed.
func (r *reader) handToPublisher(ctx context.Context, items []*item, mayWait bool) error {
	r.watcher.confirmOwners(ctx, items)
	if err := r.lines.followOrder(ctx); err != nil {
		return err
	}
	var inLines, unowned []*item
	for _, it := range r.tellCopier(ctx, items) {
		if it.tracked != "" && it.tracked != store.StatusSkipped {
			r.lines.doubt(it.event.Consumer)
		}
		isHeld := it.tracked == store.TrackHeld && !(it.waitedItsTurn && r.routes.inOrder(it.event.Consumer))
		if isHeld {
			r.lines.noteHeld()
		}
		if !it.publishable || isHeld || mayWait && !it.due || r.lacksOwner(it) || r.publisher.inFlight(it.event.ID) {
			continue
		}
		_, behind := r.waiting[it.event.Consumer]
		switch why, err := r.unpublishable(ctx, it, r.maxPayload); {
		case err != nil:
			return err
		case why != nil:
			r.lines.doubt(it.event.Consumer)
			if err := r.publisher.park(ctx, it, why); err != nil {
				return err
			}
		case mayWait && !behind && r.placeNew(it):
		case mayWait && (behind || !r.routes.admit(it.event.Consumer, len(it.event.Payload))):
			r.pass(it)
		case r.routes.isUnowned(it):
			r.highestSent = max(r.highestSent, it.seq)
			unowned = append(unowned, it)
		case r.routes.inOrder(it.event.Consumer) && line.Joins(&it.event):
			r.highestSent = max(r.highestSent, it.seq)
			inLines = append(inLines, it)
		case r.lines.carried[it.event.ID] != nil: // its owner has just become unordered
		default:
			r.highestSent = max(r.highestSent, it.seq)
			r.markOutsideLines(it)
			if err := r.publisher.publish(ctx, it); err != nil {
				return err
			}
		}
	}
	if err := r.lines.offer(ctx, inLines); err != nil {
		return err
	}
	if err := r.publisher.flush(); err != nil {
		return err
	}
	return r.settleUnowned(ctx, unowned)
}

// markOutsideLines prepares a row that is sent at once. A process that takes its subscription for ordered would return it
// without the mark.
func (r *reader) markOutsideLines(it *item) {
	if !line.Joins(&it.event) {
		it.after = wire.AfterAnything
		return
	}
	r.lines.noteOutside(it)
	if it.returned {
		it.after = wire.AfterAnything
	}
}

// publishInOrder publishes newly read rows. If any belongs to an ordered consumer, it first merges them in seq order
// with rows that have committed behind the cursor (see seqGaps), because those may have committed earlier.
func (r *reader) publishInOrder(ctx context.Context, items []*item) error {
	ordered := slices.ContainsFunc(items, func(it *item) bool { return it.publishable && r.routes.inOrder(it.event.Consumer) })
	for more := ordered; more && !r.seqGaps.empty(); {
		late, left, err := r.queryGaps(ctx)
		if err != nil {
			return err
		}
		n := len(items)
		more = left
		if more { // items with a higher seq than the last late commit wait for the next query
			n, _ = slices.BinarySearchFunc(items, late[len(late)-1].seq, func(it *item, seq int64) int { return cmp.Compare(it.seq, seq) })
		}
		portion := append(late, items[:n]...)
		items = items[n:]
		slices.SortFunc(portion, func(a, b *item) int { return cmp.Compare(a.seq, b.seq) })
		if err := r.publish(ctx, portion); err != nil {
			return err
		}
	}
	return r.publish(ctx, items)
}

// readGapsIfOrdered processes the rows that have committed behind the cursor, if any of the consumers is ordered. Call
// it before reading their waiting rows.
func (r *reader) readGapsIfOrdered(ctx context.Context, consumers []string) error {
	for more := slices.ContainsFunc(consumers, r.routes.inOrder); more && !r.seqGaps.empty(); {
		var err error
		if _, more, err = r.readGaps(ctx); err != nil {
			return err
		}
	}
	return nil
}
