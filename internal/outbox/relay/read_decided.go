package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
)

// readDecided publishes rows that an operator replayed, manually failed rows that are due, and rows flagged for
// republishing. A row keeps its tracked_status until its publish is recorded, so it is read again after a crash.
func (r *reader) readDecided(ctx context.Context) (found bool, err error) {
	steps, err := r.stepScans(ctx)
	if err != nil {
		return false, err
	}
	for _, step := range steps {
		items, more, err := r.readDue(ctx, step)
		if err != nil {
			return false, err
		}
		var due []*item
		for _, it := range items {
			ready := it.due && r.routes.accepts(it.event.Consumer) && !r.lacksOwner(it) && !r.publisher.inFlight(it.event.ID)
			if ready && !r.fair.queueRetry(it) {
				due = append(due, it)
			}
		}
		if err := r.send(ctx, due); err != nil {
			return false, err
		}
		found = found || more || len(due) > 0
	}
	r.owesScans = r.owesScans || found
	return found, nil
}

// The reader scans for replays and retries at every wake-up that may be for one, but at most once per replayScanPause.
// A relay that polls wakes constantly, so it pauses longer, up to busyScanPause.
const (
	replayScanPause = 50 * time.Millisecond
	busyScanPause   = 200 * time.Millisecond
)

// A statusScan pages through the rows of one tracked_status. Rows keep that status until they are marked, and very many
// may not be due yet. So a scan reads one page per step, and restarts after a pause when it reaches the end. While it
// finds nothing, it takes at most a tenth of the time.
type statusScan struct {
	from    int64         // last seq read; 0 at the start of a pass
	took    time.Duration // query time spent in this pass
	before  time.Duration // the same for the previous pass
	found   bool          // this pass has found due rows
	next    time.Time     // earliest start of the next pass
	skipped bool          // the latest step did not run, because the pause was not over
}

// startsPass reports whether the latest step reads the first page. Only such a pass sees every row.
func (s *statusScan) startsPass() bool { return !s.skipped && s.from == 0 }

// endPass starts the pause after a pass. The quicker of the last two passes sets its length, since one pass may only
// have met a stalled server.
func (s *statusScan) endPass(leastPause time.Duration) {
	pause := min(s.took, s.before)
	if !s.found {
		pause *= 9
	}
	*s = statusScan{before: s.took, next: time.Now().Add(max(leastPause, pause))}
}

const scanBatch = 5000

// findDueRows finds the rows that can be published now in the next page of one tracked_status. A replay needs an owner.
// The consumer lists are subqueries so that Postgres hashes them; a generic plan would search an array for each row.
const findDueRows = `
with looked as materialized (
	select r.seq, coalesce(r.next_retry_at <= now(), true) and (r.consumer in (select unnest($4::text[]))
		or r.consumer in (select unnest($5::text[])) and not (r.generation > 0 and r.published_at is not null)) as due
	from {{schema}}.outbox r where (r.tracked_status, r.seq) > ($1, $2) and r.tracked_status <= $1 order by r.tracked_status, r.seq limit $3
)
select coalesce(max(seq), 0), count(*) = $3, coalesce(array_agg(seq) filter (where due), '{}') from looked`

// A scanStep reads one page of a statusScan, and holds the result of findDueRows for that page.
type scanStep struct {
	*statusScan
	state string
	pause time.Duration

	last int64 // last seq of the page
	more bool
	due  []int64
}

// stepScans takes a step in each scan whose pause is over, in one round trip. A wake-up for new rows causes none, unless
// one of the slower scans is due.
func (r *reader) stepScans(ctx context.Context) (steps []*scanStep, err error) {
	began := time.Now()
	asked := r.wake.mayHaveReplays()
	if !asked && !r.owesScans && began.Before(r.republish.next) && began.Before(r.redeliver.next) {
		return nil, nil
	}
	pause := replayScanPause
	if r.wake.polls() {
		pause = min(busyScanPause, max(r.cfg.PollInterval, pause))
	}
	probePause := min(r.cfg.PollInterval, maxProbeInterval) / 2 // shorter than the probe's interval
	for _, c := range []*scanStep{
		{statusScan: &r.replays, state: store.TrackReplay, pause: pause},
		{statusScan: &r.retries, state: store.TrackRetry, pause: pause},
		{statusScan: &r.republish, state: store.TrackRepublish, pause: probePause},
		{statusScan: &r.redeliver, state: store.TrackRedeliver, pause: probePause},
	} {
		c.skipped = c.from == 0 && began.Before(c.next)
		if !c.skipped {
			steps = append(steps, c)
		}
	}
	r.owesScans = !r.replays.startsPass() || !r.retries.startsPass()
	if len(steps) == 0 {
		return nil, nil
	}
	owned, ownerless := r.routes.accepting()
	batch := readcommitted.NewBatch()
	batch.Queue(forceGenericPlan)
	for _, c := range steps {
		batch.Queue(r.cfg.Schema.SQL(findDueRows), c.state, c.from, scanBatch, owned, ownerless).QueryRow(func(row pgx.Row) error { return row.Scan(&c.last, &c.more, &c.due) })
	}
	if err := r.db.Send(ctx, batch); err != nil {
		return nil, fmt.Errorf("look for rows to be sent again: %w", err)
	}
	took := time.Since(began)
	for _, c := range steps {
		c.took += took
	}
	return steps, nil
}

const rowsBySeq = `unnest($2::bigint[]) as due (n) cross join lateral (select * from {{schema}}.outbox r where r.seq = due.n offset 0) r`

// readDue reads the due rows that a scan step has found, and advances the scan to its next page.
func (r *reader) readDue(ctx context.Context, c *scanStep) (items []*item, more bool, err error) {
	began := time.Now()
	last, more, due := c.last, c.more, c.due
	if c.state == store.TrackRedeliver {
		due = r.fair.withoutQueuedRetries(due)
	}
	if len(due) > 0 {
		var truncated bool
		items, truncated, err = r.query(ctx, rowsBySeq, due)
		if err != nil {
			return nil, false, err
		}
		if truncated {
			last = items[len(items)-1].seq
			more = true
		}
	}
	c.took += time.Since(began)
	c.found = c.found || len(items) > 0
	if more {
		c.from = last
		return items, true, nil
	}
	c.endPass(c.pause)
	return items, false, nil
}
