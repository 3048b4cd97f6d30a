package relay

import (
	"context"
	"time"
)

// maxReadAheadPause is the longest pause between two reads ahead, unless a read takes more than a tenth of it.
const maxReadAheadPause = 250 * time.Millisecond

// readAheadRows reads the next $4 rows of each consumer, so the consumers share one batch.
const readAheadRows = `(
	select r.* from unnest($2::text[], $3::bigint[]) as c (name, place), lateral (
		select * from {{schema}}.outbox r
		where (r.consumer, r.seq) > (c.name, c.place) and r.consumer <= c.name
			and r.status = 'pending' and r.tracked_status is distinct from 'held'
		order by r.consumer, r.seq limit $4
	) r
) r`

// readAhead publishes rows beyond the cursor for each consumer that had no row in the latest batch. The relay reads in
// seq order, so a flood for one consumer would otherwise delay all others. Reading ahead costs one index lookup per
// consumer, and runs only during a backlog.
func (r *reader) readAhead(ctx context.Context) error {
	if !r.aheadPacer.due() {
		return nil
	}
	var consumers []string
	var cursors []int64
	owned, ownerless := r.routes.accepting()
	for _, consumer := range append(owned, ownerless...) {
		if _, behind := r.waiting[consumer]; behind || r.served[consumer] {
			continue
		}
		cursor := r.cursor
		if !r.routes.inOrder(consumer) { // ordered consumers restart at the cursor: an earlier row may have committed since
			cursor = max(cursor, r.ahead[consumer])
		}
		consumers = append(consumers, consumer)
		cursors = append(cursors, cursor)
	}
	limit := r.readLimit()
	n := min(len(consumers), limit) // the list is in random order, so the other consumers get a turn later
	if n == 0 {
		return nil
	}
	began := time.Now()
	items, _, err := r.query(ctx, readAheadRows, consumers[:n], cursors[:n], limit/n)
	if err != nil {
		return err
	}
	r.aheadPacer.done(time.Since(began), len(items) > 0)
	for _, it := range items {
		r.ahead[it.event.Consumer] = it.seq
		r.lines.doubt(it.event.Consumer) // an earlier row may be marked as failed
	}
	return r.publishInOrder(ctx, items)
}
