package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

const (
	// nextRows selects the rows after the cursor, or none if the sequence was restarted; see repair_stranded.go.
	nextRows = `{{schema}}.outbox r where r.seq > $2 and pg_relation_filenode('{{schema}}.outbox_seq_seq') = $3`
	// publishableNow is the SQL condition for a row that needs a publish and whose consumer accepts events now. Other
	// rows' payloads are not transferred.
	publishableNow = publishable + ` and r.consumer <> all($4::text[])`
)

// readNext publishes the rows after the cursor.
func (r *reader) readNext(ctx context.Context) (arrived int, more bool, err error) {
	got, err := r.takeNext(ctx)
	if err != nil {
		return 0, false, err
	}
	r.recordSizes(got)
	clear(r.served)
	work, written := false, 0
	for _, it := range got.items {
		// Do not count copies: the relay inserts them, and sends no NOTIFY.
		if it.event.Headers[mesh.PublishedIDHeader] == "" && it.event.Headers[taps.Header] == "" {
			written++
		}
		r.served[it.event.Consumer] = true
		work = work || it.publishable
		r.advance(it.seq)
	}
	// No prefetch after a large read: two would take too much memory.
	if got.more && work && got.bytes <= store.MaxReadBytes/2 {
		r.startPrefetch(ctx)
	} else if got.more && !work {
		if err := r.skip(ctx); err != nil {
			return 0, false, err
		}
	}
	if err := r.publishInOrder(ctx, got.items); err != nil {
		return 0, false, err
	}
	r.progress.Store(r.cursor)
	return len(got.items), got.more, r.wake.recordArrivals(ctx, written, got.more)
}

// advance moves the cursor to seq, and remembers the missing seqs in between, whose rows may still commit.
func (r *reader) advance(seq int64) {
	if seq > r.cursor+1 {
		r.seqGaps.add(r.cursor+1, seq-1)
	}
	r.cursor = seq
}

func (r *reader) nextQuery(passing []string) rowQuery {
	q := r.newQuery(nextRows, r.cursor, r.sequenceFile, passing)
	q.publishable = publishableNow
	q.settings = forceGenericPlan
	q.conn = r.readConn
	return q
}

func (r *reader) readWithTimeout(ctx context.Context, q rowQuery) (rowsRead, error) {
	ctx, cancel := context.WithTimeout(ctx, r.tuning.ReadTimeout)
	defer cancel()
	return r.readRows(ctx, q)
}

// A prefetch reads the next rows of a backlog while the reader publishes the previous ones.
type prefetch struct {
	began time.Time
	done  chan struct{}
	got   rowsRead
	err   error
}

// maxPrefetchAge limits the age of prefetched rows: while the stream refuses events, an operator may skip or erase
// some.
const maxPrefetchAge = time.Second

// mayPrefetch reports whether rows beyond the cursor can be read early. They cannot while waiting rows are being read,
// because that changes which rows are publishable. They also cannot after rows were published ahead of the cursor:
// those could be settled after the prefetch, and would be published twice.
func (r *reader) mayPrefetch() bool { return len(r.waiting) == 0 && r.highestSent <= r.cursor }

func (r *reader) startPrefetch(ctx context.Context) {
	if !r.mayPrefetch() {
		return
	}
	p := &prefetch{began: time.Now(), done: make(chan struct{})}
	q := r.nextQuery(r.blockedConsumers())
	r.prefetch = p
	go func() {
		defer close(p.done)
		p.got, p.err = r.readWithTimeout(ctx, q)
	}()
}

// endPrefetch waits for the prefetch and removes it. It returns nil if there is none.
func (r *reader) endPrefetch() *prefetch {
	p := r.prefetch
	if p != nil {
		<-p.done
		r.prefetch = nil
	}
	return p
}

func (r *reader) takeNext(ctx context.Context) (rowsRead, error) {
	now := time.Now()
	if p := r.endPrefetch(); p != nil && r.mayPrefetch() && now.Sub(p.began) < maxPrefetchAge {
		return p.got, p.err
	}
	return r.readWithTimeout(ctx, r.nextQuery(r.blockedConsumers()))
}

// skipRows scans the next $1 rows and returns only those that follow a missing seq, need a publish, or come last.
const skipRows = `
select previous, seq, publish from (
	select lag(r.seq, 1, $2::bigint) over w as previous, r.seq, r.publish, lead(r.seq) over w is null as last
	from (select r.seq, ` + publishableNow + ` as publish from ` + nextRows + ` order by r.seq limit $1) r
	window w as (order by r.seq)
) r where publish or last or seq > previous + 1 order by seq limit $5`

// batchesPerSkip is how many batches of rows one call of reader.skip scans.
const batchesPerSkip = 20

// skip moves the cursor past rows that need no publish, without transferring them. Examples are rows that a killed
// relay had settled, or a flood for an absent consumer. One call scans up to batchesPerSkip batches, and that work is
// wasted if the first row needs a publish. So skip runs only after a whole batch without such a row, and never twice
// over the same rows.
func (r *reader) skip(ctx context.Context) error {
	if r.cursor < r.skipScanned {
		return nil
	}
	type stop struct {
		Previous, Seq int64
		Publish       bool
	}
	var stops []stop
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	batch.Queue(r.cfg.Schema.SQL(skipRows), batchesPerSkip*r.readLimit(), r.cursor, r.sequenceFile, r.blockedConsumers(), r.readLimit()).Query(func(rows pgx.Rows) (err error) {
		stops, err = pgx.CollectRows(rows, pgx.RowToStructByPos[stop])
		return err
	})
	if err := r.db.Send(ctx, batch); err != nil {
		return fmt.Errorf("skip rows: %w", err)
	}
	for consumer := range r.lines.consumers { // the skipped rows may have failed
		r.lines.doubt(consumer)
	}
	r.lines.noteHeld() // or may wait for a copy
	for _, s := range stops {
		r.cursor = s.Previous
		if s.Publish {
			r.skipScanned = stops[len(stops)-1].Seq
			break
		}
		r.advance(s.Seq)
	}
	return nil
}
