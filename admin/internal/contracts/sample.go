package contracts

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
)

const (
	// For each reader, the sample takes the newest payloads of each table, and a fifth as many of the oldest. The
	// number of newest payloads is sharedNewest divided by the number of readers, but at least minNewest and at most
	// maxNewest.
	maxNewest, minNewest, sharedNewest = 100, 10, 5000
	// sharedBytes bounds the size of all readers' samples together. Each reader gets its newest payload in any case.
	sharedBytes = 64 << 20
)

// selectSample reads the newest and the oldest events of each type from the topic log and, for up to 20 aggregate
// types, from the index outbox_kind. A subscriber's copy takes the id of its published event, so that the two count
// once. The any(array[...]) conditions keep the planner from choosing the index outbox_created.
const selectSample = `
select w.n, p.id, p.kind, p.skipped, p.created_at, now() - p.created_at < interval '1 day', p.content_type, p.payload
from unnest($1::text[], $2::text[]) with ordinality w (consumer, event_type, n), lateral (
	with recursive kinds (aggregate_type) as (
		(select aggregate_type from {{schema}}.outbox where consumer = w.consumer and event_type = w.event_type order by 1 limit 1)
		union all
		select o.aggregate_type from kinds k, lateral (
			select aggregate_type from {{schema}}.outbox
			where consumer = w.consumer and event_type = w.event_type and aggregate_type > k.aggregate_type order by 1 limit 1) o
	), found as (
		select coalesce(e.headers ->> '` + mesh.PublishedIDHeader + `', e.id::text) as id, k.aggregate_type as kind,
			e.status = 'skipped' as skipped, e.created_at, e.content_type, e.payload
		from (select * from kinds limit 20) k, lateral (
			(select id, headers, status, created_at, content_type, ` + sharedpayload.OfRow + ` as payload from {{schema}}.outbox o
			where consumer = any(array[w.consumer]) and event_type = w.event_type and aggregate_type = k.aggregate_type
			order by consumer desc, created_at desc limit $3)
			union all
			(select id, headers, status, created_at, content_type, ` + sharedpayload.OfRow + ` as payload from {{schema}}.outbox o
			where consumer = any(array[w.consumer]) and event_type = w.event_type and aggregate_type = k.aggregate_type
			order by consumer, created_at limit $3 / 5)) e
		union all
		(select id::text, aggregate_type, false, created_at, content_type, payload from {{schema}}.topic_event
		where event_type = any(array[w.event_type]) and position is not null order by event_type desc, position desc limit $3)
		union all
		(select id::text, aggregate_type, false, created_at, content_type, payload from {{schema}}.topic_event
		where event_type = any(array[w.event_type]) and position is not null order by event_type, position limit $3 / 5)
	)
	select id, kind, skipped, created_at, content_type, payload, sum(octet_length(payload)) over (order by created_at desc, id) - octet_length(payload) as newer_bytes
	from (select distinct on (id) * from found where content_type <> '` + mesh.ErasedContentType + `' order by id, skipped desc, created_at) f
) p where p.newer_bytes < $4 order by w.n, p.created_at desc, p.id desc`

type sampled struct {
	id, aggregateType  string
	skipped, inLastDay bool
	createdAt          time.Time
	found              shape.Result
}

// trySample tries the readers on handled events.
func (h *Handlers) trySample(ctx context.Context, tx pgx.Tx, ts *trials, w readerColumns, services []service) error {
	var (
		n           int
		s           sampled
		contentType string
		payload     []byte
	)
	samples := make([][]sampled, len(ts.all))
	share := max(len(ts.all), 1)
	newest := min(max(sharedNewest/share, minNewest), maxNewest)
	rows, _ := tx.Query(ctx, h.Schema.SQL(selectSample), w.consumers, w.types, newest, sharedBytes/share) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&n, &s.id, &s.aggregateType, &s.skipped, &s.createdAt, &s.inLastDay, &contentType, &payload}, func() error {
		t := ts.all[n-1]
		if s.inLastDay && t.WrittenAt.IsZero() {
			t.WrittenAt = s.createdAt.UTC()
		}
		t.sampled[s.id] = true
		s.found = nil
		if !t.waited[s.id] {
			s.found = t.try(contentType, payload)
		}
		samples[n-1] = append(samples[n-1], s)
		return ctx.Err()
	})
	for i, t := range ts.all {
		changedAt := map[string]time.Time{}
		for _, s := range services {
			for _, w := range s.Writers {
				if w.Reaches(t.reader) && s.since[w.Hash()].After(changedAt[w.AggregateType]) {
					changedAt[w.AggregateType] = s.since[w.Hash()]
				}
			}
		}
		t.judgeSample(samples[i], changedAt)
	}
	return err
}

// judgeSample decides whether each failing event shows what is written today, or is only history.
//
// The newest event of an aggregate type shows what is written today, unless a writer has pushed a new shape since. A
// failing event of the last day that follows a good one gives "cannot tell", because there may be two writers.
//
// changedAt holds when a writer last pushed a new shape, by aggregate type. The key "" stands for any aggregate type.
func (t *trial) judgeSample(newestFirst []sampled, changedAt map[string]time.Time) {
	newer := map[string]bool{}
	for i, s := range newestFirst {
		current := !s.skipped && s.createdAt.After(changedAt[s.aggregateType]) && s.createdAt.After(changedAt[""])
		newest := !newer[s.aggregateType]
		newer[s.aggregateType] = newer[s.aggregateType] || !s.skipped
		switch {
		case len(s.found) == 0:
		case current && newest:
			t.findings.add(t.reader, s.id, s.found, true)
		case current && s.inLastDay && slices.ContainsFunc(newestFirst[i:], func(o sampled) bool { return o.aggregateType == s.aggregateType && len(o.found) == 0 }):
			t.findings.add(t.reader, s.id, doubted(s.found, ""), true)
		default:
			t.history.add(t.reader, s.id, s.found, true)
		}
	}
}
