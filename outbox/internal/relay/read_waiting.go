package relay

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A row whose consumer no durable takes now, or whose owner lags, is passed: it stays as it is, and the reader remembers
// the first one of each consumer. A row that is still unsettled when the sweep comes by is tracked, see sweep.go, and then
// found by that; an untracked row lies between frontier.low and the cursor. So a consumer that is slow for some seconds
// costs its rows no update, and a flood for an absent consumer holds up no other.

// maxPassedSeqs is how many passed rows are tracked before the sweep comes by, so that operators see at once whose events wait.
const maxPassedSeqs = 200

// pass leaves a row to the time when its consumer is taken again.
func (r *reader) pass(it *item) {
	if it.seq > r.cursor {
		return // it was read ahead, and comes again
	}
	consumer := it.event.Consumer
	if first, any := r.passed[consumer]; !any || it.seq < first {
		r.passed[consumer] = it.seq
	}
	if upTo, behind := r.waiting[consumer]; behind && it.seq <= upTo {
		r.waiting[consumer] = it.seq - 1 // it is to be found there
	}
	select {
	case r.passedSeqs <- it.seq:
	default:
	}
}

// blockedConsumers lists the consumers of which further rows would be passed. One that is taken from now on is so only when readAllWaiting knows.
func (r *reader) blockedConsumers() []string {
	consumers := []string{}
	for consumer := range r.passed {
		if _, behind := r.waiting[consumer]; behind || !r.routes.accepts(consumer) {
			consumers = append(consumers, consumer)
		}
	}
	return consumers
}

// readAllWaiting publishes the next rows of each consumer that is taken again.
func (r *reader) readAllWaiting(ctx context.Context) (more bool, err error) {
	r.rewind()
	for _, consumer := range r.routes.takeAppeared() {
		r.stopReadingWaiting(consumer)
		r.waiting[consumer] = 0
		delete(r.ahead, consumer)
	}
	if len(r.waiting) == 0 {
		return false, nil
	}
	r.endPrefetch() // it lacks the payloads of these consumers
	consumers := slices.Collect(maps.Keys(r.waiting))
	if err := r.readGapsIfOrdered(ctx, consumers); err != nil {
		return false, err
	}
	// Nothing is read twice: waiting rows below low are tracked, and from the first passed one to the cursor all rows wait.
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
	done, more, err := r.readWaiting(ctx, trackedWaiting, tracked, low-1)
	if err != nil {
		return false, err
	}
	var passed []string
	for _, consumer := range append(recent, done...) {
		first, any := r.passed[consumer]
		if r.routes.inOrder(consumer) {
			first = low
		} else if !any {
			delete(r.waiting, consumer)
			continue
		}
		r.waiting[consumer] = max(r.waiting[consumer], low-1, first-1)
		passed = append(passed, consumer)
	}
	done, left, err := r.readWaiting(ctx, passedWaiting, passed, r.cursor)
	for _, consumer := range done {
		delete(r.waiting, consumer)
		delete(r.passed, consumer)
	}
	return more || left, err
}

// stopReadingWaiting ends the reading of a consumer's waiting rows, of which some may be left.
func (r *reader) stopReadingWaiting(consumer string) {
	if upTo, reading := r.waiting[consumer]; reading {
		if first, any := r.passed[consumer]; any {
			r.passed[consumer] = max(first, upTo+1)
		}
		delete(r.waiting, consumer)
	}
}

// trackedWaiting reads the next $6 tracked rows of each consumer, up to seq $5. An ordered consumer also waits for its rows that are to be
// published again, retries before their time among them: the messages behind them were lost too. The conditions avoid a plain
// equality, so that only the index outbox_tracked_consumer gives the order.
const trackedWaiting = `(
	select r.* from unnest($2::text[], $3::bigint[], $4::bool[]) as c (name, place, ordered), lateral (
		select r.* from unnest(case when c.ordered then array['pending', 'republish', 'redeliver'] else array['pending'] end) as s (state), lateral (
			select * from {{schema}}.outbox r
			where r.tracked_status = any(array[s.state]) and r.tracked_status is not null
				and (r.consumer, r.seq) > (c.name, c.place) and r.consumer <= c.name and r.seq <= $5
			order by r.tracked_status, r.consumer, r.seq limit $6
		) r order by r.seq limit $6
	) r
) r`

// passedWaiting is the same for rows that may not be tracked, by the index outbox_consumer.
const passedWaiting = `(
	select r.* from unnest($2::text[], $3::bigint[], $4::bool[]) as c (name, place, ordered), lateral (
		select * from {{schema}}.outbox r
		where (r.consumer, r.seq) > (c.name, c.place) and (r.consumer, r.seq) <= (c.name, $5)
			and (coalesce(r.tracked_status, r.status) = 'pending' or c.ordered and r.tracked_status in ('republish', 'redeliver'))
		order by r.consumer, r.seq limit $6
	) r
) r`

// readWaiting publishes the next waiting rows of consumers, which share one read. It returns the consumers that have none left up
// to the given seq, and whether others can go on at once.
func (r *reader) readWaiting(ctx context.Context, from string, consumers []string, upTo int64) (done []string, more bool, err error) {
	for len(consumers) > 0 {
		most := r.readLimit()
		n := min(len(consumers), most)
		asked, share := consumers[:n], most/n
		consumers = consumers[n:]
		places, ordered := make([]int64, n), make([]bool, n)
		for i, consumer := range asked {
			places[i], ordered[i] = r.waiting[consumer], r.routes.inOrder(consumer)
		}
		items, cut, err := r.query(ctx, from, asked, places, ordered, upTo, share)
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
			case cut && len(rows) == 0: // large payloads of other consumers have filled the read
				consumers = append(consumers, consumer)
			case !cut && admitted == len(rows) && admitted < share:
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

// admitWaiting counts how many of one consumer's rows may go now. early reports that the next one was published as an earlier
// generation, and must wait for that mark: behind the place that is read, nobody would find it.
func (r *reader) admitWaiting(rows []*item) (n int, early bool) {
	for i, it := range rows {
		if early = r.publisher.earlierInFlight(it); early || !r.routes.admit(it.event.Consumer, len(it.event.Payload)) {
			return i, early
		}
		r.waiting[it.event.Consumer] = it.seq
	}
	return len(rows), false
}

// lacksOwner reports whether a row is to go to its owner alone, and there is none. It is tracked, and found later.
func (r *reader) lacksOwner(it *item) bool {
	return it.isReplay() && r.routes.subscription(it.event.Consumer) == ""
}

// waitsForRetry reports whether a row is to be published again when its retry is due. Where
// order is kept that is at once: the messages behind it were lost with it.
func (r *reader) waitsForRetry(it *item) bool {
	return !it.due && !(it.event.Republished && r.routes.inOrder(it.event.Consumer))
}

// trackPending tracks pending rows, so that they are found wherever they lie.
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
