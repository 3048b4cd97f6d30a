package relay

import (
	"context"
	"fmt"
	"maps"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/slowlock"
)

// An event is unowned if its consumer had only taps when the event was published. Its message has a header that says
// so, and its row is dispatched with the column unowned set. meta.unowned_from holds the first unowned seq of each
// consumer. route_handover.go gives these events to a later owner.

// unownedConsumers is the relay's knowledge of the consumers that may have unowned events.
type unownedConsumers struct {
	// published counts each consumer's unowned events, so that a handover notices new ones. routes.mu guards published
	// and rereads.
	published map[string]int
	rereads   map[string]int64 // by consumer: the seq from which the reader must look for pending rows again

	// rows is locked by transactions that mark rows as unowned or hand them over, because both update
	// meta.unowned_from.
	rows slowlock.Mutex
}

// loadUnowned returns the consumers in meta.unowned_from, after removing those whose rows were purged.
const loadUnowned = `
update {{schema}}.meta m set unowned_from = m.unowned_from - array(
	select u.key from jsonb_each_text(m.unowned_from) u
	where (select o.seq from {{schema}}.outbox o where (o.consumer, o.seq) >= (u.key, u.value::bigint) and o.consumer <= u.key
		order by o.consumer, o.seq limit 1) is null)
returning array(select jsonb_object_keys(m.unowned_from))`

// loadUnowned loads the consumers that have unowned rows. It must run before the first event is published.
func (s *session) loadUnowned(ctx context.Context, t *routes) error {
	var consumers []string
	batch := s.lease.fenced(s.tuning.SettleTimeout)
	batch.Queue(forceIndexScans)
	batch.Queue(s.cfg.Schema.SQL(loadUnowned)).QueryRow(func(row pgx.Row) error { return row.Scan(&consumers) })
	if err := s.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("look for events without an owner: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, consumer := range consumers {
		t.countUnownedLocked(consumer)
	}
	return nil
}

const lowerUnownedFrom = `
update {{schema}}.meta m set unowned_from = m.unowned_from || lower.seqs from (
	select jsonb_object_agg(u.consumer, u.seq) as seqs from unnest($1::text[], $2::bigint[]) as u (consumer, seq), {{schema}}.meta k
	where coalesce(u.seq < (k.unowned_from ->> u.consumer)::bigint, true)
) lower where lower.seqs is not null`

// commitMarks commits a batch that records publishes in their rows. If some rows are unowned, it lowers
// meta.unowned_from in the same transaction.
func (s *settler) commitMarks(ctx context.Context, batch *pgx.Batch, rows []*inFlightRow) error {
	var consumers []string
	var seqs []int64
	at := map[string]int{}
	for _, row := range rows {
		if row.unowned == "" {
			continue
		}
		if i, known := at[row.unowned]; known {
			seqs[i] = min(seqs[i], row.seq)
		} else {
			at[row.unowned] = len(seqs)
			consumers = append(consumers, row.unowned)
			seqs = append(seqs, row.seq)
		}
	}
	if len(consumers) > 0 {
		u := &s.publisher.routes.unowned
		u.rows.Lock()
		defer u.rows.Unlock()
		batch.Queue(s.cfg.Schema.SQL(lowerUnownedFrom), consumers, seqs)
	}
	return s.lease.commit(ctx, batch)
}

// flagUnowned flags an item as unowned if it goes to taps only. It registers the item as in flight before counting it,
// so a handover that has read the count also finds the item.
func (p *publisher) flagUnowned(it *item) {
	consumer := it.event.Consumer
	if it.isReplay() || !p.routes.forTaps(consumer) {
		return
	}
	it.unowned = true
	p.mu.Lock()
	p.track(it)
	it.row.unowned = consumer
	p.mu.Unlock()
	p.routes.mu.Lock()
	defer p.routes.mu.Unlock()
	p.routes.countUnownedLocked(consumer)
}

// unownedInFlight returns the consumers with events that were sent to taps alone, and whose rows do not record that
// yet.
func (p *publisher) unownedInFlight() map[string]bool {
	consumers := map[string]bool{}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, row := range p.byID {
		if row.unowned != "" {
			consumers[row.unowned] = true
		}
	}
	return consumers
}

// forTaps reports whether a consumer's events are published for taps alone. That includes an event that was admitted
// just before an ordered owner appeared: it must not overtake the unowned events.
func (t *routes) forTaps(consumer string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.tapped[consumer] || t.awaitsHandoverLocked(consumer)
}

// awaitsHandoverLocked reports whether a consumer's new events must wait for a handover. They must if the consumer's
// owner is ordered and has not yet been given all unowned events.
func (t *routes) awaitsHandoverLocked(consumer string) bool {
	return t.unowned.published[consumer] > 0 && t.owners[consumer] != nil && t.owners[consumer].durable.Ordered
}

func (t *routes) countUnownedLocked(consumer string) {
	if t.unowned.published == nil {
		t.unowned.published = map[string]int{}
	}
	t.unowned.published[consumer]++
}

// A dueHandover is a consumer that has an owner, and may have unowned events.
type dueHandover struct {
	consumer  string
	published int // the consumer's count of unowned events when it was listed
}

// dueHandovers lists the consumers that need a handover, by their owner's durable.
func (t *routes) dueHandovers() map[string][]dueHandover {
	due := map[string][]dueHandover{}
	t.mu.Lock()
	defer t.mu.Unlock()
	for consumer, n := range t.unowned.published {
		if o := t.owners[consumer]; o != nil {
			due[o.durable.Name] = append(due[o.durable.Name], dueHandover{consumer, n})
		}
	}
	return due
}

// handingOver lists the consumers whose new owner may still have to get earlier, unowned events.
func (t *routes) handingOver() []string {
	consumers := []string{}
	for _, list := range t.dueHandovers() {
		for _, h := range list {
			consumers = append(consumers, h.consumer)
		}
	}
	return consumers
}

// stillDue reports whether the consumer has had no new unowned event since h was listed.
func (t *routes) stillDue(h dueHandover) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unowned.published[h.consumer] == h.published
}

// handedOver ends a consumer's handover, unless there are new unowned events.
func (t *routes) handedOver(h dueHandover) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unowned.published[h.consumer] != h.published {
		return
	}
	if t.awaitsHandoverLocked(h.consumer) {
		t.consumersToRead = append(t.consumersToRead, h.consumer)
	}
	t.rereadLocked(h.consumer, 0) // a row that was locked when its publish was recorded may still be pending
	delete(t.unowned.published, h.consumer)
}

// reread tells the reader that a consumer has pending rows from a seq on, possibly behind the cursor.
func (t *routes) reread(consumer string, from int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rereadLocked(consumer, from)
}

func (t *routes) rereadLocked(consumer string, from int64) {
	if t.unowned.rereads == nil {
		t.unowned.rereads = map[string]int64{}
	}
	if earlier, known := t.unowned.rereads[consumer]; !known || from < earlier {
		t.unowned.rereads[consumer] = from
	}
}

// rewind makes the reader return to the seqs that routes.reread has requested, and read those pending rows again.
func (r *reader) rewind() {
	r.routes.mu.Lock()
	rereads := maps.Clone(r.routes.unowned.rereads)
	clear(r.routes.unowned.rereads)
	r.routes.mu.Unlock()
	for consumer, from := range rereads {
		if first, ok := r.passed[consumer]; ok {
			from = min(from, first)
		}
		place, reading := r.waiting[consumer]
		if !reading || from <= place {
			r.waiting[consumer] = max(from-1, 0)
		}
		r.passed[consumer] = from
		delete(r.ahead, consumer)
	}
}
