package tapcopy

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/kv"
)

// Open loads the taps of a session whose reader starts after a seq.
func (c *Copier) Open(ctx context.Context, cursor int64) error {
	return c.load(ctx, func(batch *pgx.Batch) { batch.Queue(c.Schema.SQL(lowerPlaces), cursor) })
}

// lowerPlaces covers a reset of the sequence, after which new rows may lie below a place.
const lowerPlaces = `update {{schema}}.tap set place = $1 where place > $1`

const selectTaps = `select consumer, source, event_type, start_at, place, inherited is not null from {{schema}}.tap`

// load runs a change of table tap, and replaces the state with the table's contents.
func (c *Copier) load(ctx context.Context, change func(*pgx.Batch)) error {
	c.working.Lock()
	defer c.working.Unlock()
	all, sources := map[string]*tap{}, map[string]string{}
	batch := c.begin()
	change(batch)
	batch.Queue(c.Schema.SQL(selectTaps)).Query(func(rows pgx.Rows) error {
		var consumer, source, eventType string
		var start time.Time
		var place int64
		var inherited bool
		_, err := pgx.ForEachRow(rows, []any{&consumer, &source, &eventType, &start, &place, &inherited}, func() error {
			t := all[consumer]
			if t == nil {
				t = &tap{consumer: consumer, Tap: taps.Tap{Source: source, Types: map[string]time.Time{}}, place: place}
				all[consumer] = t
				sources[consumer] = source
			}
			t.Types[eventType] = start
			t.place = min(t.place, place)
			t.head = t.place
			t.inherited = t.inherited || inherited
			return nil
		})
		return err
	})
	if err := c.commit(ctx, batch); err != nil {
		return fmt.Errorf("load taps: %w", err)
	}
	c.all = all
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sources = sources
	c.seen = map[string]int64{}
	c.behind = nil
	for _, source := range sources {
		c.seen[source] = 0
		c.behind = append(c.behind, source)
	}
	return nil
}

func (c *Copier) bucket() *kv.Bucket { return engine.Of(c.Mesh).Registry.Checkpoints.Bucket }

const (
	// insertType leaves out the rows up to seq $6 that were written before the type's start, even if they are not sent yet.
	// $8 says that the consumer may have had copies before.
	insertType = `
insert into {{schema}}.tap (consumer, event_type, source, start_at, inherited, place, rewound)
values ($1, $2, $3::text, $4::timestamptz, nullif($5::text::jsonb, 'null'), coalesce((
	select o.seq from {{schema}}.outbox o
	where (o.consumer, o.seq) <= ($3::text, $6::bigint) and (o.consumer, o.seq) > ($3::text, 0) and o.created_at < $4::timestamptz - $7::float8 * interval '1 s'
	order by o.consumer desc, o.seq desc limit 1), 0),
	coalesce((select max(seq) from {{schema}}.outbox where $8::bool), 0))
on conflict do nothing`
	deleteTap = `delete from {{schema}}.tap where consumer = $1`
)

// sync merges the taps in NATS and those in the table.
func (c *Copier) sync(ctx context.Context) error {
	declared, err := taps.Change(ctx, c.bucket(), func(all taps.All) (lost bool) {
		for consumer, t := range c.all {
			lost = all.Restore(consumer, t.Tap) || lost
		}
		return lost
	})
	if err != nil {
		return err
	}
	changes := new(pgx.Batch)
	var unconverted error // it stops no other tap
	for consumer, d := range declared {
		var known map[string]time.Time
		var passed int64 // an ordered tap's new type must not bring older events
		if t := c.all[consumer]; t != nil {
			known = t.Types
			if d.Ordered {
				passed = t.lookedUpTo()
			}
		}
		ofRouter := consumer != d.Source && consumer == taps.RouterConsumer(d.Source)
		if !d.RemovedAt.IsZero() && !d.RemovedAt.Equal(c.removed[consumer].at) {
			c.removed[consumer] = removal{at: d.RemovedAt, until: d.RemovedAt, pending: true, ofRouter: ofRouter}
		}
		if !d.RemovedAt.IsZero() && known != nil {
			c.removed[consumer] = removal{at: d.RemovedAt, until: c.Mesh.Now().Add(clockskew.Servers), pending: true, ofRouter: ofRouter}
			changes.Queue(c.Schema.SQL(deleteTap), consumer)
		}
		if d.RemovedAt.IsZero() {
			delete(c.removed, consumer)
		}
		if d.Inherited != nil && known == nil && len(d.Types) > 0 {
			if err := c.inherit(ctx, consumer, d); err != nil {
				unconverted = fmt.Errorf("convert tap %s: %w", d.Inherited.Subscription, err)
				continue
			}
		}
		for eventType, start := range d.Types {
			if _, has := known[eventType]; !has {
				changes.Queue(c.Schema.SQL(insertType), consumer, eventType, d.Source, start, inheritedPeriods(d, start), passed,
					max(c.session.ClockBehind(), 0).Seconds(), ofRouter && d.Inherited == nil)
			}
		}
	}
	if changes.Len() == 0 {
		return unconverted
	}
	before := c.Sources()
	if err := c.load(ctx, func(batch *pgx.Batch) { batch.QueuedQueries = append(batch.QueuedQueries, changes.QueuedQueries...) }); err != nil {
		return err
	}
	c.Logger.Info().Int("changes", changes.Len()).Msg("taps changed")
	if !maps.Equal(before, c.Sources()) {
		c.session.SourcesChanged(ctx)
	}
	return unconverted
}

// inheritedPeriods returns the JSON for column inherited of a type with a start.
func inheritedPeriods(t taps.Tap, start time.Time) string {
	var periods []taps.Period
	if t.Inherited != nil && t.Inherited.Start.Equal(start) {
		periods = t.Inherited.Periods
	}
	data, _ := json.Marshal(periods) // the times came from JSON
	return string(data)
}

// raisePlaces leaves the places that [ForgetPlaces] has lowered meanwhile, and returns whether there are any.
const raisePlaces = `
with raised as (
	update {{schema}}.tap t set place = u.place from unnest($1::text[], $2::bigint[], $3::bigint[]) u (consumer, stored, place)
	where t.consumer = u.consumer and t.place >= u.stored and t.place < u.place
)
select exists (select from {{schema}}.tap t join unnest($1::text[], $2::bigint[]) u (consumer, stored) using (consumer) where t.place < u.stored)`

// storePlaces commits asynchronously. A place that a crash loses only costs another look.
func (c *Copier) storePlaces(ctx context.Context) error {
	var moved []*tap
	var consumers []string
	var stored, places []int64
	for _, t := range c.all {
		if t.lookedUpTo() > t.place {
			moved = append(moved, t)
			consumers = append(consumers, t.consumer)
			stored = append(stored, t.place)
			places = append(places, t.lookedUpTo())
		}
	}
	if len(moved) == 0 {
		return nil
	}
	batch := c.begin()
	batch.Queue(`select set_config('synchronous_commit', 'off', true)`)
	var lowered bool
	batch.Queue(c.Schema.SQL(raisePlaces), consumers, stored, places).QueryRow(func(row pgx.Row) error { return row.Scan(&lowered) })
	if err := c.commit(ctx, batch); err != nil {
		return fmt.Errorf("store the places of taps: %w", err)
	}
	if lowered { // the transaction that did it may have lost its answer
		c.Rescan()
	}
	for i, t := range moved {
		t.place = places[i]
	}
	return nil
}

// ForgetPlaces stores that all taps must look at all rows again. Run it in the transaction that finds rows behind the
// reader's cursor, and then call [Copier.Rescan].
const ForgetPlaces = `update {{schema}}.tap set rewound = greatest(rewound, place), place = 0 where place > 0`

// Rewind is [ForgetPlaces] and [Copier.Rescan] in one step. While Run runs, only Run may call it.
func (c *Copier) Rewind(ctx context.Context) error {
	return c.load(ctx, func(batch *pgx.Batch) { batch.Queue(c.Schema.SQL(ForgetPlaces)) })
}

func (c *Copier) rewindIfAsked(ctx context.Context) error {
	c.mu.Lock()
	asked := c.rescan && len(c.all) > 0
	c.rescan = false
	c.mu.Unlock()
	if !asked {
		return nil
	}
	err := c.Rewind(ctx)
	if err != nil {
		c.Rescan()
	}
	return err
}
