package hooktaps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook/endpoints"
)

// An eventSelection filters a consumer's events by headers, type and tenant.
type eventSelection struct {
	Headers map[string]string // an event must have all these headers, with these values
	Takes   func(eventType, tenant string) bool
}

// periodRows selects the rows of a period. It includes pending rows, because the relay marks a row as published only
// afterwards.
const periodRows = `
select id::text, seq, event_type, coalesce(headers ->> '` + endpoints.TenantHeader + `', '') from {{schema}}.outbox
where consumer = $1 and seq > $2 and created_at < $4
	and case when $5 then coalesce(published_at >= $3, status = 'pending')
		else created_at >= $3 and (published_at is not null or status = 'pending') and content_type <> '` + mesh.ErasedContentType + `' end
	and not exists (select from unnest($6::text[], $7::text[]) h (name, value) where headers ->> h.name is distinct from h.value)
order by seq limit $8`

const periodPageSize = 5000

type periodRow struct {
	ID     string
	Seq    int64
	Type   string
	Tenant string
}

// EachWritten calls fn, oldest first, with the id of each selected event of a consumer that was written in [from, to).
// It leaves out events that an operator erased, or kept from being published.
func EachWritten(ctx context.Context, o outbox.Operator, consumer string, from, to time.Time, s eventSelection, fn func(id string) error) error {
	return eachRowInPeriod(ctx, o, hookqueue.Gap{Consumer: consumer, Since: from, Until: to}, false, s, func(r periodRow) error { return fn(r.ID) })
}

// eachRowInPeriod calls fn for each selected row that was written in a period. If published is set, it selects the rows
// that may have been published in the period instead.
func eachRowInPeriod(ctx context.Context, o outbox.Operator, p hookqueue.Gap, published bool, s eventSelection, fn func(periodRow) error) error {
	o.Schema = cmp.Or(o.Schema, outbox.DefaultSchema)
	if err := o.Schema.Check(); err != nil {
		return err
	}
	names, values := columnsOf(s.Headers)
	for {
		var page []periodRow
		rows, err := readcommitted.DB{Pool: o.DB}.Query(ctx, o.Schema.SQL(periodRows), p.Consumer, p.After, p.Since, p.Until, published, names, values, periodPageSize)
		if err == nil {
			page, err = pgx.CollectRows(rows, pgx.RowToStructByPos[periodRow])
		}
		if err != nil {
			return fmt.Errorf("admin: read events of %s: %w", p.Consumer, err)
		}
		for _, r := range page {
			p.After = r.Seq
			if !s.Takes(r.Type, r.Tenant) {
				continue
			}
			if err := fn(r); err != nil {
				return err
			}
		}
		if len(page) < periodPageSize {
			return nil
		}
	}
}

func columnsOf(headers map[string]string) (names, values []string) {
	for name, value := range headers {
		names = append(names, name)
		values = append(values, value)
	}
	return names, values
}

// countWithoutCopy does not count the events that the relay has yet to copy.
const countWithoutCopy = `
select count(*) from {{schema}}.topic_event e
left join {{schema}}.topic_subscriber s on s.consumer = $1 and s.event_type = e.event_type and not s.removed
where e.event_type = any($2) and e.position is not null and e.created_at >= $3 and e.created_at < $4
	and (s.place is null or e.position <= s.place or e.numbered_at < s.start_at)
	and not exists (select from unnest($5::text[], $6::text[]) h (name, value) where e.headers ->> h.name is distinct from h.value)
	and not exists (select from {{schema}}.outbox o where o.id = {{schema}}.topic_copy_id(e.id, $1, 0))`

// CountWithoutCopy counts the events that were published in [from, to) and pass an endpoint's filters, but have no copy
// for endpoints: no endpoint took their type then, or the copy was purged.
func CountWithoutCopy(ctx context.Context, o outbox.Operator, e *endpoints.Endpoint, from, to time.Time) (n int, err error) {
	if !e.TakesTopics() {
		return 0, nil
	}
	o.Schema = cmp.Or(o.Schema, outbox.DefaultSchema)
	if err := o.Schema.Check(); err != nil {
		return 0, err
	}
	names, values := columnsOf(e.Headers())
	row := readcommitted.DB{Pool: o.DB}.QueryRow(ctx, o.Schema.SQL(countWithoutCopy), endpoints.TopicsConsumer, e.Types, from, to, names, values)
	if err := row.Scan(&n); err != nil {
		return 0, fmt.Errorf("admin: count published events without a copy: %w", err)
	}
	return n, nil
}

// widen makes a missed period, which has the times of NATS, cover its rows, which may have those of Postgres.
func widen(ctx context.Context, o outbox.Operator, gap hookqueue.Gap) (hookqueue.Gap, error) {
	var now time.Time
	if err := (readcommitted.DB{Pool: o.DB}).QueryRow(ctx, `select clock_timestamp()`).Scan(&now); err != nil {
		return gap, fmt.Errorf("admin: read the database's clock: %w", err)
	}
	ahead := now.Sub(o.Mesh.Now()).Truncate(time.Second)
	gap.Since = gap.Since.Add(min(ahead, 0) - clockskew.Servers)
	gap.Until = gap.Until.Add(max(ahead, 0) + clockskew.Servers)
	return gap, nil
}

var errQueueLimit = errors.New("the queue has no more room")

// refillQueue enqueues up to limit selected events that a queue missed during a period (gap), and records its progress.
// It does nothing until that period has ended. The gap must belong to this outbox.
func refillQueue(ctx context.Context, o outbox.Operator, queue string, gap hookqueue.Gap, s eventSelection, limit int) (done outbox.Refilled, err error) {
	o.Schema = cmp.Or(o.Schema, outbox.DefaultSchema)
	if o.Mesh.Now().Before(gap.Until.Add(clockskew.Servers)) {
		return done, nil
	}
	wide, err := widen(ctx, o, gap)
	if err != nil {
		return done, err
	}
	err = eachRowInPeriod(ctx, o, wide, true, s, func(r periodRow) error {
		if done.Published >= limit {
			return errQueueLimit
		}
		row, _, err := o.Schema.Get(ctx, o.DB, r.ID)
		switch {
		case errors.Is(err, outbox.ErrNotFound), err == nil && row.Purged():
			done.Missing++
		case err != nil:
			return err
		default:
			row.Source = gap.Source
			if err := hookqueue.Of(o.Mesh).Enqueue(ctx, queue, row.Event, wire.GapSuffix(gap.Refusals)); err != nil {
				return err
			}
			done.Published++
		}
		gap.After = r.Seq
		return nil
	})
	whole := err == nil
	if errors.Is(err, hookqueue.ErrFull) {
		gap.Refusals++
	}
	if errors.Is(err, errQueueLimit) || errors.Is(err, hookqueue.ErrFull) {
		err = nil
	}
	return done, errors.Join(err, hookqueue.Of(o.Mesh).AdvanceGap(ctx, queue, gap, done.Published+done.Missing, whole))
}

// SelectionOf selects the events that an endpoint wants.
func SelectionOf(e *endpoints.Endpoint) eventSelection {
	return eventSelection{e.Headers(), func(eventType, tenant string) bool { return e.WantsType(eventType) && e.Allows(eventType, tenant) }}
}

// MissedBy is like [SelectionOf], but selects only events that have a tenant.
func MissedBy(e *endpoints.Endpoint) eventSelection {
	wanted := SelectionOf(e)
	return eventSelection{wanted.Headers, func(eventType, tenant string) bool { return tenant != "" && wanted.Takes(eventType, tenant) }}
}

// passing selects the events that pass an endpoint's filters. Its sender leaves out and reports those that are not allowed.
func passing(e *endpoints.Endpoint) eventSelection {
	return eventSelection{e.Headers(), func(eventType, _ string) bool { return e.WantsType(eventType) }}
}
