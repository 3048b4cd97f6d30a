package erase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/recurring"
	"jetmesh/mesh"
)

// A Cutoff says how far an aggregate had been written when its erasure was asked for. A job stores it, because the job
// may start late or start again, and the permission to skip covers only the work that existed then.
//
// Events are told apart by their numbers, since created_at is only the start of their transaction.
type Cutoff struct {
	At                 time.Time `json:"at"` // for work that has no such number
	Outbox             int64     `json:"outbox"`
	Scheduled          int64     `json:"scheduled"`
	Published          int64     `json:"published"`
	ScheduledPublishes int64     `json:"scheduledPublishes"`

	// Waiting has the fingerprints of scheduled events. Their numbers do not suffice: such an event gets a new one when it
	// falls due, and keeps its own when a debounced write replaces it.
	Waiting []int64 `json:"waiting,omitempty"`
}

// ErrNewerWork means that an erasure has stopped, because it would skip work that came after its [Cutoff].
var ErrNewerWork = errors.New("admin: the aggregate has work that came after the request and is not handled yet")

// fingerprint identifies one version of a scheduled event. Each debounced write gives it another idempotency key.
const fingerprint = `hashtextextended(id::text || coalesce(idempotency_key, ''), 0)`

// readCutoff limits the fingerprints, so that a job fits into one NATS message. An event without one counts as newer if it
// is debounced or falls due.
const readCutoff = `select now(),
	array(select ` + fingerprint + ` from (
		select id, idempotency_key, debounce_until, not_before from {{schema}}.scheduled` + whereAggregate + `
		union all select id, idempotency_key, debounce_until, not_before from {{schema}}.topic_scheduled` + whereAggregate + `
	) s order by debounce_until is null, not_before limit 10000),
	(select coalesce(max(seq), 0) from {{schema}}.outbox` + whereAggregate + `),
	(select coalesce(max(write_order), 0) from {{schema}}.scheduled` + whereAggregate + `),
	(select coalesce(max(seq), 0) from {{schema}}.topic_event` + whereAggregate + `),
	(select coalesce(max(write_order), 0) from {{schema}}.topic_scheduled` + whereAggregate + `)`

// ReadCutoff returns the present cutoff of an aggregate.
func (e Request) ReadCutoff(ctx context.Context, aggregateType, aggregateID string) (*Cutoff, error) {
	var c Cutoff
	err := readcommitted.DB{Pool: e.DB}.QueryRow(ctx, e.Schema.SQL(readCutoff), aggregateType, aggregateID).
		Scan(&c.At, &c.Waiting, &c.Outbox, &c.Scheduled, &c.Published, &c.ScheduledPublishes)
	if err != nil {
		return nil, fmt.Errorf("admin: read the aggregate's latest events: %w", err)
	}
	return &c, nil
}

const notWaiting = fingerprint + ` not in (select unnest($7::bigint[]))`

// newerEvents says of each event whether it came after a cutoff. A copy is as old as its original,
// and an occurrence as old as its recurring event, which is judged by itself.
const newerEvents = `
with published as (select id::text, seq > $5 and ` + notWaiting + ` as newer, headers from {{schema}}.topic_event` + whereAggregate + `),
written as (
	select id::text, seq > $3 and ` + notWaiting + ` as newer, headers, ` + taps.OriginalID + ` as original from {{schema}}.outbox o` + whereAggregate + `)
select id, newer and headers ->> '` + recurring.NameHeader + `' is null from (
	select o.id, coalesce(p.newer, original.newer, o.newer) as newer, o.headers
	from written o left join written original on original.id = o.original
	left join published p on p.id = o.headers ->> '` + mesh.PublishedIDHeader + `'
	union all select id::text, (write_order > $4 or debounce_until is not null) and ` + notWaiting + `, headers
	from {{schema}}.scheduled` + whereAggregate + `
	union all select id, newer, headers from published
	union all select id::text, (write_order > $6 or debounce_until is not null) and ` + notWaiting + `, headers
	from {{schema}}.topic_scheduled` + whereAggregate + `
) e`

// noteStored records when work was stored. That decides its age unless it is an event in one of the tables.
func (x *erasure) noteStored(id string, at time.Time) {
	if x.cutoff != nil && at.After(x.cutoff.At) {
		x.storedLater[id] = true
	}
}

// refuseNewerWork fails if a search has found unfinished work that came after the cutoff. Leaving that work out is no
// choice: it may carry the data of older events, so the erasure would wrongly count as complete.
func (x *erasure) refuseNewerWork(ctx context.Context) error {
	c := x.cutoff
	if c == nil || len(x.unfinished) == 0 {
		return nil
	}
	rows, err := x.db().Query(ctx, x.Schema.SQL(newerEvents), x.aggregateType, x.aggregateID,
		c.Outbox, c.Scheduled, c.Published, c.ScheduledPublishes, c.Waiting)
	if err != nil {
		return fmt.Errorf("admin: search newer events: %w", err)
	}
	isNewer := maps.Clone(x.storedLater)
	var id string
	var newer bool
	if _, err := pgx.ForEachRow(rows, []any{&id, &newer}, func() error { isNewer[id] = newer; return nil }); err != nil {
		return fmt.Errorf("admin: search newer events: %w", err)
	}
	for _, id := range slices.Sorted(maps.Keys(x.unfinished)) {
		if isNewer[id] {
			return fmt.Errorf("%w, such as %s: erase again once it is handled, or at once to skip it too", ErrNewerWork, id)
		}
	}
	return nil
}
