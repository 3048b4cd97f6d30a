package outbox

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/readcommitted"
)

// A row whose consumer no durable takes now, or whose owner lags, is passed: it stays as it is, and the reader remembers
// the first one of each consumer. A row that is still unsettled when the sweep comes by is tracked, see track, and then
// found by that; an untracked row lies between frontier.low and the cursor. So a consumer that is slow for some seconds
// costs its rows no update, and a flood for an absent consumer holds up no other.

// asideMost is how many passed rows are tracked before the sweep comes by, so that operators see at once whose events wait.
const asideMost = 200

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
	case r.aside <- it.seq:
	default:
	}
}

// passing lists the consumers of which further rows would be passed. One that is taken from now on is so only when readAllWaiting knows.
func (r *reader) passing() []string {
	consumers := []string{}
	for consumer := range r.passed {
		if _, behind := r.waiting[consumer]; behind || !r.routes.takes(consumer) {
			consumers = append(consumers, consumer)
		}
	}
	return consumers
}

// readAllWaiting publishes the next rows of each consumer that is taken again.
func (r *reader) readAllWaiting(ctx context.Context) (more bool, err error) {
	for _, consumer := range r.routes.takeAppeared() {
		r.leave(consumer)
		r.waiting[consumer] = 0
		delete(r.ahead, consumer)
	}
	for consumer := range r.waiting {
		left, err := r.readWaiting(ctx, consumer)
		if err != nil {
			return false, err
		}
		more = more || left
	}
	return more, nil
}

// leave ends the reading of a consumer's waiting rows, of which some may be left.
func (r *reader) leave(consumer string) {
	if upTo, reading := r.waiting[consumer]; reading {
		if first, any := r.passed[consumer]; any {
			r.passed[consumer] = max(first, upTo+1)
		}
		delete(r.waiting, consumer)
	}
}

// readWaiting publishes the next rows of a consumer that had waited for its durable, or for that to catch up. Those above
// the cursor come with the others around them.
func (r *reader) readWaiting(ctx context.Context, consumer string) (more bool, err error) {
	if err := r.lookForWaiting(ctx, consumer); err != nil {
		return false, err
	}
	if !r.routes.takes(consumer) {
		r.leave(consumer)
		return false, nil
	}
	items, err := r.nextWaiting(ctx, consumer)
	if err != nil {
		return false, err
	}
	if len(items) == 0 {
		delete(r.waiting, consumer)
		delete(r.passed, consumer)
		return false, nil
	}
	early := false
	for i, it := range items {
		// A row that was published as an earlier generation can go when that is marked. Nobody would find it behind the place that is read.
		if early = r.publisher.knowsEarlier(it); early || !r.routes.admit(consumer, len(it.event.Payload)) {
			items = items[:i]
			break
		}
		r.waiting[consumer] = it.seq
	}
	return !early, r.send(ctx, items)
}

// The next tracked rows of a consumer below a number, of each state by itself: a comparison of rows is one range of the index
// outbox_tracked_consumer, which no other index gives in this order.
const trackedWaiting = `(
	select r.* from unnest($3::text[]) as s (state), lateral (
		select * from {{schema}}.outbox r
		where (r.tracked_status, r.consumer, r.seq) > (s.state, $2, $4) and (r.tracked_status, r.consumer, r.seq) < (s.state, $2, $5) and r.tracked_status <= s.state
		order by r.tracked_status, r.consumer, r.seq limit $1
	) r
) r`

// The next ones from a number on, tracked or not, by the index outbox_consumer.
const passedWaiting = `(
	select * from {{schema}}.outbox r
	where (r.consumer, r.seq) > ($2, $4) and (r.consumer, r.seq) <= ($2, $5)
		and (r.tracked_status = any($3) or r.tracked_status is null and r.status = 'pending')
	order by r.consumer, r.seq limit $1
) r`

// nextWaiting reads the next rows of a consumer that wait. Nothing is read twice: those below frontier.low are tracked, and between
// the first one that was passed and the cursor all of them wait.
func (r *reader) nextWaiting(ctx context.Context, consumer string) (items []*item, err error) {
	// Of an ordered consumer that is also what is to be published again, retries before their time among it: what waits
	// behind them was lost with them.
	waits, ordered := []string{StatusPending}, r.routes.inOrder(consumer)
	if ordered {
		waits = append(waits, trackRepublish, trackRedeliver)
	}
	from, low := r.waiting[consumer], r.low.Load()
	if from < low-1 {
		if items, _, err = r.query(ctx, trackedWaiting, consumer, waits, from, low); err != nil || len(items) > 0 {
			return items, err
		}
		from = low - 1
	}
	first, any := r.passed[consumer]
	if !ordered {
		if !any {
			return nil, nil
		}
		from = max(from, first-1)
	}
	items, _, err = r.query(ctx, passedWaiting, consumer, waits, from, r.cursor)
	return items, err
}

// readDecided publishes rows that an operator replayed, manually failed rows that are due, and rows marked for
// republishing. Those rows keep their mark until the publish is acked, so they are read again after a crash.
func (r *reader) readDecided(ctx context.Context) (any bool, err error) {
	owned, tapped := r.routes.open()
	var due []*item
	for _, c := range []struct {
		*scan
		state string
		pause time.Duration
	}{
		{&r.replays, trackReplay, decidedPause}, {&r.retries, trackRetry, decidedPause},
		{&r.republish, trackRepublish, r.cfg.PollInterval}, {&r.redeliver, trackRedeliver, r.cfg.PollInterval},
	} {
		items, more, err := r.scan(ctx, c.scan, c.pause, c.state, owned, tapped)
		if err != nil {
			return false, err
		}
		any = any || more
		for _, it := range items {
			again := it.event.Republished && r.routes.inOrder(it.event.Consumer) // see readWaiting
			if !again && !r.waitsForRetry(it) && r.routes.takes(it.event.Consumer) && !r.unowned(it) && !r.publisher.knows(it.event.ID) {
				due = append(due, it)
			}
		}
	}
	return any || len(due) > 0, r.send(ctx, due)
}

const decidedPause = 50 * time.Millisecond

// A scan goes through the rows of one tracked state. They stay what they are until they are marked, and there may be very many that cannot go
// yet. So it looks at a portion each time, remembers how far it is, and begins anew after a pause; while it finds nothing it takes a tenth of the time at most.
type scan struct {
	from    int64         // seq up to which it has read; 0: it begins
	took    time.Duration // since it began
	found   bool          // something, since it began
	next    time.Time     // when it may begin
	skipped bool          // it was asked for before that
}

const scanPortion = 5000

// lookForDue finds among the next rows of a state those that can go now. A replay needs an owner.
const lookForDue = `
with looked as materialized (
	select r.seq, coalesce(r.next_retry_at <= now(), true) and (r.consumer = any($4) or r.consumer = any($5) and not (r.generation > 0 and r.published_at is not null)) as due
	from {{schema}}.outbox r where (r.tracked_status, r.seq) > ($1, $2) and r.tracked_status <= $1 order by r.tracked_status, r.seq limit $3
)
select coalesce(max(seq), 0), count(*) = $3, coalesce(array_agg(seq) filter (where due), '{}') from looked`

func (r *reader) scan(ctx context.Context, c *scan, pause time.Duration, state string, owned, tapped []string) (items []*item, more bool, err error) {
	began := time.Now()
	if c.skipped = c.from == 0 && began.Before(c.next); c.skipped {
		return nil, false, nil
	}
	var last int64
	var due []int64
	batch := readcommitted.NewBatch()
	batch.Queue(alongIndexes)
	batch.Queue(r.cfg.Schema.sql(lookForDue), state, c.from, scanPortion, owned, tapped).QueryRow(func(row pgx.Row) error { return row.Scan(&last, &more, &due) })
	if err := r.db.Send(ctx, batch); err != nil {
		return nil, false, fmt.Errorf("look for rows to be published again: %w", err)
	}
	if len(due) > 0 {
		var cut bool
		items, cut, err = r.query(ctx, `unnest($2::bigint[]) as due (n) cross join lateral (select * from {{schema}}.outbox r where r.seq = due.n offset 0) r`, due)
		if err != nil {
			return nil, false, err
		}
		if cut {
			last, more = items[len(items)-1].seq, true
		}
	}
	c.took += time.Since(began)
	c.found = c.found || len(items) > 0
	if more {
		c.from = last
		return items, true, nil
	}
	rest := c.took
	if !c.found {
		rest *= 9
	}
	*c = scan{next: time.Now().Add(max(pause, rest))}
	return items, false, nil
}

// unowned reports whether a row is to go to its owner alone, and there is none. It is tracked, and found later.
func (r *reader) unowned(it *item) bool {
	return it.replays() && r.routes.subscription(it.event.Consumer) == ""
}

// waitsForRetry reports whether a row is to be published again when its retry is due. Where
// order is kept that is at once: the messages behind it were lost with it.
func (r *reader) waitsForRetry(it *item) bool {
	return !it.due && !(it.event.Republished && r.routes.inOrder(it.event.Consumer))
}

// setAside tracks pending rows, so that they are found wherever they lie.
func (r *reader) setAside(ctx context.Context, seqs []int64) error {
	if len(seqs) == 0 {
		return nil
	}
	batch := r.lease.fenced(30 * time.Second)
	batch.Queue(r.cfg.Schema.sql(`update {{schema}}.outbox set tracked_status = status where seq = any($1) and status = 'pending' and tracked_status is null`), seqs)
	if err := r.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("set rows aside: %w", err)
	}
	return nil
}
