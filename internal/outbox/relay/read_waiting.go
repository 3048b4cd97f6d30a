package relay

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// The reader passes over a row if its consumer has no durable or its owner lags. The row stays unchanged, and the
// reader remembers the first such seq for each consumer. Later the reader finds the row again, either between
// readProgress.low and the cursor, or by its tracked_status if the sweep has reached it; see settle_sweep.go. So a
// consumer that is slow for a few seconds costs no row updates, and a flood for an absent consumer delays no other
// consumer.

// maxPassedSeqs bounds the unpublished rows that get a tracked_status before the sweep reaches them. A few such rows
// show operators at once which consumers have waiting events.
const maxPassedSeqs = 200

// pass leaves a row unpublished until its consumer accepts events again, and remembers where to find it.
func (r *reader) pass(it *item) {
	if it.seq > r.cursor {
		return // the row was read ahead; the cursor will reach it again
	}
	consumer := it.event.Consumer
	r.lines.doubt(consumer)
	if first, ok := r.passed[consumer]; !ok || it.seq < first {
		r.passed[consumer] = it.seq
	}
	if upTo, behind := r.waiting[consumer]; behind && it.seq <= upTo {
		r.waiting[consumer] = it.seq - 1 // rewind, so that readWaiting finds the row
	}
	select {
	case r.passedSeqs <- it.seq:
	default:
	}
}

// blockedConsumers lists the consumers whose new rows would be passed over. A consumer that accepts events again stays
// blocked until readAllWaiting has caught up on its rows.
func (r *reader) blockedConsumers() []string {
	consumers := []string{}
	for consumer := range r.passed {
		if _, behind := r.waiting[consumer]; behind || !r.routes.accepts(consumer) {
			consumers = append(consumers, consumer)
		}
	}
	return consumers
}

// readAllWaiting publishes the next waiting rows of each consumer that accepts events again.
func (r *reader) readAllWaiting(ctx context.Context) (more bool, err error) {
	r.rewind()
	for _, consumer := range r.routes.takeConsumersToRead() {
		r.stopReadingWaiting(consumer)
		r.dropQueues(consumer)
		r.lines.doubtPlaces(consumer)
		r.waiting[consumer] = 0
		delete(r.ahead, consumer)
	}
	consumers := slices.DeleteFunc(slices.Collect(maps.Keys(r.waiting)), r.fair.isFull)
	if len(consumers) == 0 {
		return false, nil
	}
	r.endPrefetch() // the prefetched rows lack these consumers' payloads
	if err := r.readGapsIfOrdered(ctx, consumers); err != nil {
		return false, err
	}
	// Two ranges cover all waiting rows without overlap: the rows below low, which have a tracked_status, and then the
	// rows from the consumer's first unpublished seq to the cursor.
	low := r.low.Load()
	var tracked, recent []string
	for _, consumer := range consumers {
		switch {
		case !r.routes.accepts(consumer):
			r.stopReadingWaiting(consumer)
		case r.waiting[consumer] < low-1:
			tracked = append(tracked, consumer)
		default:
			recent = append(recent, consumer)
		}
	}
	done, more, err := r.readWaiting(ctx, selectWaitingByStatus, tracked, low-1)
	if err != nil {
		return false, err
	}
	var passed []string
	for _, consumer := range append(recent, done...) {
		first, ok := r.passed[consumer]
		if !ok {
			delete(r.waiting, consumer)
			continue
		}
		r.waiting[consumer] = max(r.waiting[consumer], low-1, first-1)
		passed = append(passed, consumer)
	}
	done, left, err := r.readWaiting(ctx, selectWaitingBySeq, passed, r.cursor)
	for _, consumer := range done {
		delete(r.waiting, consumer)
		delete(r.passed, consumer)
	}
	return more || left, err
}

// stopReadingWaiting stops reading a consumer's waiting rows, and remembers where the unread ones begin.
func (r *reader) stopReadingWaiting(consumer string) {
	if upTo, reading := r.waiting[consumer]; reading {
		if first, ok := r.passed[consumer]; ok {
			r.passed[consumer] = max(first, upTo+1)
		}
		delete(r.waiting, consumer)
	}
}

// selectWaitingByStatus reads the next $5 tracked rows of each consumer, up to seq $4. The conditions avoid a plain
// equality, so that only the index outbox_tracked_consumer provides the order.
const selectWaitingByStatus = `(
	select r.* from unnest($2::text[], $3::bigint[]) as c (name, place), lateral (
		select * from {{schema}}.outbox r
		where r.tracked_status = any(array['pending']) and r.tracked_status is not null
			and (r.consumer, r.seq) > (c.name, c.place) and r.consumer <= c.name and r.seq <= $4
		order by r.tracked_status, r.consumer, r.seq limit $5
	) r
) r`

// selectWaitingBySeq is like selectWaitingByStatus, for waiting rows that may have no tracked_status yet. It uses the
// index outbox_consumer.
const selectWaitingBySeq = `(
	select r.* from unnest($2::text[], $3::bigint[]) as c (name, place), lateral (
		select * from {{schema}}.outbox r
		where (r.consumer, r.seq) > (c.name, c.place) and (r.consumer, r.seq) <= (c.name, $4) and coalesce(r.tracked_status, r.status) = 'pending'
		order by r.consumer, r.seq limit $5
	) r
) r`

// readWaiting publishes the next waiting rows of several consumers, which share one read. done lists the consumers with
// no waiting row left up to upTo. more reports whether another consumer can continue at once.
func (r *reader) readWaiting(ctx context.Context, from string, consumers []string, upTo int64) (done []string, more bool, err error) {
	for len(consumers) > 0 {
		limit := r.readLimit()
		n := min(len(consumers), limit)
		asked, share := consumers[:n], limit/n
		consumers = consumers[n:]
		cursors := make([]int64, n)
		for i, consumer := range asked {
			cursors[i] = r.waiting[consumer]
		}
		items, truncated, err := r.query(ctx, from, asked, cursors, upTo, share)
		if err != nil {
			return nil, false, err
		}
		found := map[string][]*item{}
		for _, it := range items {
			found[it.event.Consumer] = append(found[it.event.Consumer], it)
		}
		var due []*item
		for _, consumer := range asked {
			rows := found[consumer]
			admitted, early := r.admitWaiting(rows)
			due = append(due, rows[:admitted]...)
			switch {
			case truncated && len(rows) == 0: // large payloads of other consumers have filled the read
				consumers = append(consumers, consumer)
			case !truncated && admitted == len(rows) && admitted < share:
				done = append(done, consumer)
			case !early:
				more = true
			}
		}
		if err := r.send(ctx, due); err != nil {
			return nil, false, err
		}
	}
	return done, more, nil
}

// admitWaiting returns how many of one consumer's rows may be published now. early reports that the next row has an
// earlier generation in flight. The reader must wait for that publish to be marked, because it would never return to
// the row after moving past it.
func (r *reader) admitWaiting(rows []*item) (n int, early bool) {
	for i, it := range rows {
		if r.publisher.earlierInFlight(it) {
			return i, true
		}
		switch r.fair.place(it, true) {
		case queued:
			it.publishable = false // until its turn
		case overflows:
			return i, false
		case sendNow:
			if !r.routes.admit(it.event.Consumer, len(it.event.Payload)) {
				return i, false
			}
		}
		r.waiting[it.event.Consumer] = it.seq
	}
	return len(rows), false
}

// lacksOwner reports whether a row is a replay whose consumer has no owner. A later scan finds the row again by its
// tracked_status.
func (r *reader) lacksOwner(it *item) bool {
	return it.isReplay() && r.routes.subscription(it.event.Consumer) == ""
}

// trackPending sets tracked_status on pending rows, so that they are found even below the watermark.
func (r *reader) trackPending(ctx context.Context, seqs []int64) error {
	if len(seqs) == 0 {
		return nil
	}
	batch := r.lease.fenced(30 * time.Second)
	batch.Queue(r.cfg.Schema.SQL(`update {{schema}}.outbox set tracked_status = status where seq = any($1) and status = 'pending' and tracked_status is null`), seqs)
	if err := r.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("set rows aside: %w", err)
	}
	return nil
}
