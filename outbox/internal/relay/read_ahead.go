package relay

import (
	"context"
	"time"
)

// The relay reads the table by seq, and a consumer that has written very much would keep all others waiting. So while there is a backlog
// the relay also looks ahead: it publishes the next rows beyond its cursor of each consumer that its latest read brought nothing of. When
// the cursor comes to them they are published already. It costs one look into an index for each of these consumers.

// aheadEvery is the longest pause between two reads ahead, unless a read takes more than a tenth of it.
const aheadEvery = 250 * time.Millisecond

// Its limit shares a batch among the consumers. A row to be republished must go before
// younger events where order is kept; else readDecided finds it.
const aheadRows = `(
	select r.* from unnest($2::text[], $3::bigint[], $4::bool[]) as c (name, place, ordered), lateral (
		select * from {{schema}}.outbox r
		where (r.consumer, r.seq) > (c.name, c.place) and r.consumer <= c.name
			and (r.status = 'pending' or c.ordered and r.tracked_status in ('republish', 'redeliver'))
		order by r.consumer, r.seq limit $5
	) r
) r`

func (r *reader) readAhead(ctx context.Context) error {
	if !r.aheads.due() {
		return nil
	}
	var consumers []string
	var places []int64
	var ordered []bool
	owned, tapped := r.routes.open()
	for _, consumer := range append(owned, tapped...) {
		if _, behind := r.waiting[consumer]; behind || r.served[consumer] {
			continue
		}
		place, inOrder := r.cursor, r.routes.inOrder(consumer)
		if !inOrder { // else a row that was committed since may have to go before what follows
			place = max(place, r.ahead[consumer])
		}
		consumers, places, ordered = append(consumers, consumer), append(places, place), append(ordered, inOrder)
	}
	most := r.readMost()
	n := min(len(consumers), most) // with more of them, others the next time: open lists them in any order
	if n == 0 {
		return nil
	}
	began := time.Now()
	items, _, err := r.query(ctx, aheadRows, consumers[:n], places[:n], ordered[:n], most/n)
	if err != nil {
		return err
	}
	r.aheads.done(time.Since(began), len(items) > 0)
	for _, it := range items {
		r.ahead[it.event.Consumer] = it.seq
	}
	return r.publishInPlace(ctx, items)
}
