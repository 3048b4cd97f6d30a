package relay

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

// A consumer may have taps and no owner, as when only webhook endpoints listen to it. Its written events would wait for
// ever. So the relay settles them without a message, and marks them as unowned. meta.unowned_from holds the first unowned
// seq of each consumer. route_handover.go gives these events to a later owner.

// unownedConsumers is the relay's knowledge of the consumers that may have unowned events.
type unownedConsumers struct {
	// routes.mu guards these two.
	have    map[string]bool
	rereads map[string]int64 // by consumer: the seq from which the reader must look for pending rows again

	// rows is held while rows are marked as unowned or handed over.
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
	for _, consumer := range consumers {
		t.noteUnowned(consumer)
	}
	return nil
}

// settleUnownedRows returns the seqs that it has settled. It leaves locked rows.
const settleUnownedRows = `
with settled as (
	update {{schema}}.outbox o set status = 'dispatched', tracked_status = null, unowned = true, next_retry_at = null,
		published_at = now(), settled_at = now(), updated_at = now()
	where o.seq = any(array(
		select l.seq from unnest($1::bigint[], $2::int[]) u (seq, generation), lateral (
			select l.seq from {{schema}}.outbox l where l.seq = u.seq and l.generation = u.generation
				and (l.status = 'pending' or l.tracked_status in ('retry', 'republish')) for update skip locked) l))
	returning o.consumer, o.seq
),
lowered as (
	update {{schema}}.meta m set unowned_from = m.unowned_from || lower.seqs from (
		select jsonb_object_agg(u.consumer, u.seq) as seqs from (select consumer, min(seq) as seq from settled group by consumer) u, {{schema}}.meta k
		where coalesce(u.seq < (k.unowned_from ->> u.consumer)::bigint, true)
	) lower where lower.seqs is not null
)
select array(select seq from settled)`

// settleUnowned settles rows whose consumer has no owner. It leaves the copies of published events, whose subscriber is
// only absent.
func (r *reader) settleUnowned(ctx context.Context, items []*item) error {
	items = slices.DeleteFunc(items, func(it *item) bool { return it.event.Headers[mesh.PublishedIDHeader] != "" })
	if len(items) == 0 {
		return nil
	}
	r.routes.unowned.rows.Lock()
	defer r.routes.unowned.rows.Unlock()
	var seqs, settled []int64
	var generations []int
	for _, it := range items {
		r.routes.noteUnowned(it.event.Consumer)
		seqs = append(seqs, it.seq)
		generations = append(generations, it.event.Generation)
	}
	// If a crash loses this transaction, the rows are pending again.
	batch := r.lease.fenced(3 * time.Second)
	batch.Queue(forceGenericPlan + `, set_config('synchronous_commit', 'off', true)`)
	batch.Queue(r.cfg.Schema.SQL(settleUnownedRows), seqs, generations).QueryRow(func(row pgx.Row) error { return row.Scan(&settled) })
	if err := r.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("settle events without an owner: %w", err)
	}
	slices.Sort(settled)
	for _, it := range items {
		if _, found := slices.BinarySearch(settled, it.seq); !found {
			r.routes.reread(it.event.Consumer, it.seq)
		}
	}
	return nil
}

// isUnowned reports whether a row is to be settled as unowned. That includes one that was admitted just before an ordered
// owner appeared: it must not overtake the unowned events.
func (t *routes) isUnowned(it *item) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !it.isReplay() && (t.ownerless[it.event.Consumer] || t.awaitsHandoverLocked(it.event.Consumer))
}

// awaitsHandoverLocked reports whether a consumer's new events must wait for a handover. They must if the consumer's
// owner is ordered and has not yet been given all unowned events.
func (t *routes) awaitsHandoverLocked(consumer string) bool {
	return t.unowned.have[consumer] && t.owners[consumer] != nil && t.owners[consumer].durable.Ordered
}

func (t *routes) noteUnowned(consumer string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unowned.have == nil {
		t.unowned.have = map[string]bool{}
	}
	t.unowned.have[consumer] = true
}

// handingOver lists the consumers whose new owner may still have to get earlier, unowned events.
func (t *routes) handingOver() []string {
	consumers := []string{}
	t.mu.Lock()
	defer t.mu.Unlock()
	for consumer := range t.unowned.have {
		if t.owners[consumer] != nil {
			consumers = append(consumers, consumer)
		}
	}
	return consumers
}

// handedOver ends a consumer's handover.
func (t *routes) handedOver(consumer string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.awaitsHandoverLocked(consumer) {
		t.consumersToRead = append(t.consumersToRead, consumer)
	}
	t.rereadLocked(consumer, 0)
	delete(t.unowned.have, consumer)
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
		r.lines.doubtPlaces(consumer)
	}
}
