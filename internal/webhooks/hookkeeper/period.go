package hookkeeper

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

// An eventSelection filters a consumer's events by headers, type and tenant.
type eventSelection struct {
	Headers map[string]string // an event must have all these headers, with these values
	Takes   func(eventType, tenant string) bool
}

// sentInPeriod is true of a row that its relay may have sent from $3 to $4. It includes pending rows, because the relay
// marks a row as published only afterwards. The index on created_at would not help, so the sum hides it.
const sentInPeriod = `(created_at + interval '0' < $4 and coalesce(published_at >= $3, status = 'pending'))`

const (
	// The queries take a consumer and that of its router as $1, and read the rows after seq $2.
	consumerOfEvents = `($1::text[])[1]`
	consumerOfRouter = `($1::text[])[2]`

	tenantOfRow = `coalesce(headers ->> '` + endpoints.TenantHeader + `', '')`
	// awaitsRouter is true of a row that the router may not have queued yet.
	awaitsRouter = `(consumer || '' = ` + consumerOfRouter + ` and status in ('pending', 'dispatching', 'failed'))`
	// rowColumns are those of a periodRow.
	rowColumns = taps.OriginalID + `, o.id::text, seq, event_type, ` + tenantOfRow + ` as tenant, aggregate_type, aggregate_id, ` + sentInPeriod + `, created_at < $4,
	` + awaitsRouter
	hasHeaders = ` and not exists (select from unnest($5::text[], $6::text[]) h (name, value) where headers ->> h.name is distinct from h.value)`
	wasSent    = `(published_at is not null or status = 'pending')`

	// routerStart is when the relay began to copy events for the router.
	routerStart = `coalesce((select min(start_at) from {{schema}}.tap where consumer = ` + consumerOfRouter + `), 'infinity')`
	// beforeRouter is true of a row that was sent before then, and has no copy. Up to 0.8, endpoints got such rows.
	beforeRouter = ` and ` + consumerOfEvents + ` <> ` + consumerOfRouter + ` and published_at < ` + routerStart + `
	and (select true from {{schema}}.outbox c where c.id = {{schema}}.topic_copy_id(o.id, ` + consumerOfRouter + `, 0)) is null`
	// periodBeforeRouter spares a search of the consumer's rows for a later period, and ends it at the later rows.
	periodBeforeRouter = beforeRouter + ` and $3 < ` + routerStart + ` and (consumer, seq) < (` + consumerOfEvents + `, coalesce(
		(select seq from {{schema}}.outbox where created_at > ` + routerStart + ` + interval '1 minute' order by created_at, seq limit 1), 9223372036854775807))`
)

// inSeqOrder selects a consumer's rows in a way that only index outbox_consumer serves.
func inSeqOrder(consumer string) string {
	return ` from {{schema}}.outbox o where (consumer, seq) > (` + consumer + `, $2) and consumer <= ` + consumer
}

func pageOf(consumer, conditions string) string {
	return `(select ` + rowColumns + inSeqOrder(consumer) + hasHeaders + conditions + ` order by consumer, seq limit $7)`
}

var (
	// rowsSentInPeriod has the rows from which the queues get their events, by the times at which the router got them.
	rowsSentInPeriod = pageOf(consumerOfRouter, ` and `+sentInPeriod) + ` union all ` + pageOf(consumerOfEvents, ` and `+sentInPeriod+periodBeforeRouter) + `
order by seq limit $7`
	rowsWrittenInPeriod = pageOf(consumerOfEvents, ` and created_at >= $3 and created_at < $4 and `+wasSent+` and content_type <> '`+mesh.ErasedContentType+`'`)
)

const periodPageSize = 5000

type periodRow struct {
	ID, RowID                  string // of the event, and of the router's copy
	Seq                        int64
	Type, Tenant               string
	AggregateType, AggregateID string
	InPeriod, Earlier          bool // it may have been sent in the period; it was written before the period's end
	AwaitsRouter               bool
}

type aggregate struct{ kind, id string }

func (r periodRow) aggregate() aggregate { return aggregate{r.AggregateType, r.AggregateID} }

// plannerSettings keep a page from reading and sorting all later rows.
const plannerSettings = `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
	set_config('jit', 'off', true), set_config('plan_cache_mode', 'force_custom_plan', true)`

// queryRows runs a query whose first four arguments come from a period.
func queryRows[T any](ctx context.Context, o operator.Operator, query string, p hookqueue.Gap, args ...any) (list []T, err error) {
	o.Schema = cmp.Or(o.Schema, operator.DefaultSchema)
	if err := o.Schema.Check(); err != nil {
		return nil, err
	}
	batch := readcommitted.NewBatch()
	batch.Queue(plannerSettings)
	args = append([]any{[]string{p.Consumer, taps.RouterConsumer(p.Consumer)}, max(p.After, p.Start), p.Since, p.Until}, args...)
	batch.Queue(o.Schema.SQL(query), args...).Query(func(rows pgx.Rows) (err error) {
		list, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
		return err
	})
	if err := (readcommitted.DB{Pool: o.DB}).Send(ctx, batch); err != nil {
		return nil, fmt.Errorf("admin: read events of %s: %w", p.Consumer, err)
	}
	return list, nil
}

// EachWritten calls fn, oldest first, with the id of each selected event of a consumer that was written in [from, to).
// It leaves out events that an operator erased, or kept from being published.
func EachWritten(ctx context.Context, o operator.Operator, consumer string, from, to time.Time, s eventSelection, fn func(id string) error) error {
	return eachRowInPeriod(ctx, o, hookqueue.Gap{Consumer: consumer, Since: from, Until: to}, rowsWrittenInPeriod, s, func(r periodRow) error { return fn(r.ID) })
}

// eachRowInPeriod calls fn for each selected row of rowsSentInPeriod or rowsWrittenInPeriod.
func eachRowInPeriod(ctx context.Context, o operator.Operator, p hookqueue.Gap, query string, s eventSelection, fn func(periodRow) error) error {
	names, values := columnsOf(s.Headers)
	for {
		page, err := queryRows[periodRow](ctx, o, query, p, names, values, periodPageSize)
		if err != nil {
			return err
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

// isRouted is true of the rows of rowsSentInPeriod, in any period. It uses no index, since its queries have better ones.
const isRouted = `(consumer || '' = ` + consumerOfRouter + ` or consumer || '' = ` + consumerOfEvents + beforeRouter + `) and seq + 0 > $2`

const rowsByID = `
select ` + rowColumns + ` from unnest($5::uuid[]) u (id),
	lateral (select * from {{schema}}.outbox where id in (u.id, {{schema}}.topic_copy_id(u.id, ` + consumerOfRouter + `, 0)) offset 0) o
where ` + isRouted + ` order by seq`

// rowsOf returns the rows of a period's consumer that have the given ids, also those outside the period.
func rowsOf(ctx context.Context, o operator.Operator, p hookqueue.Gap, ids []string) ([]periodRow, error) {
	p.After, p.Start = 0, 0
	return queryRows[periodRow](ctx, o, rowsByID, p, slices.DeleteFunc(ids, func(id string) bool { return uuid.Validate(id) != nil }))
}

// newestByType has an aggregate's newest row of each type and tenant, since only Go knows which an endpoint takes. It also
// has all rows that await the router.
const newestByType = `
select n.* from unnest($7::text[], $8::text[], $9::bigint[]) a (kind, key, after), lateral (
	select distinct on (event_type, tenant, case when ` + awaitsRouter + ` then seq end) ` + rowColumns + ` from {{schema}}.outbox o
	where aggregate_id = a.key and aggregate_type = a.kind and seq > a.after and ` + wasSent + ` and ` + isRouted + hasHeaders + `
	order by event_type, tenant, case when ` + awaitsRouter + ` then seq end, seq desc) n
order by n.seq desc`

// newestRows returns the newest selected row of each aggregate that has one after the given seq, the oldest first. Rows that
// await the router come with it, because it must not overtake them.
func newestRows(ctx context.Context, o operator.Operator, p hookqueue.Gap, s eventSelection, after map[aggregate]int64) ([]periodRow, error) {
	var kinds, ids []string
	var seqs []int64
	for a, seq := range after {
		kinds, ids, seqs = append(kinds, a.kind), append(ids, a.id), append(seqs, seq)
	}
	names, values := columnsOf(s.Headers)
	rows, err := queryRows[periodRow](ctx, o, newestByType, p, names, values, kinds, ids, seqs)
	seen := map[aggregate]bool{}
	rows = slices.DeleteFunc(rows, func(r periodRow) bool {
		if seen[r.aggregate()] && !r.AwaitsRouter || !s.Takes(r.Type, r.Tenant) {
			return true
		}
		seen[r.aggregate()] = true
		return false
	})
	slices.Reverse(rows)
	return rows, err
}

const groupColumns = `event_type, ` + tenantOfRow + `, min(seq), max(coalesce(published_at, $4))`

var rowGroups = `select ` + groupColumns + inSeqOrder(consumerOfRouter) + ` and ` + sentInPeriod + ` group by 1, 2
union all select ` + groupColumns + inSeqOrder(consumerOfEvents) + ` and ` + sentInPeriod + periodBeforeRouter + ` group by 1, 2`

// A rowGroup stands for the rows of one type and tenant in a period.
type rowGroup struct {
	Type, Tenant string
	FirstSeq     int64
	LastSent     time.Time
}

// A summary tells which endpoints have rows in a period. It spares each of them a scan of the table.
type summary struct {
	groups map[[2]string][]rowGroup // by consumer and tenant; the tenant "" has all
	margin time.Duration            // from a time of NATS to the earliest that Postgres may have for it
}

// summarize reads the rows that were sent between each endpoint's time and until.
func summarize(ctx context.Context, o operator.Operator, since map[*endpoints.Endpoint]time.Time, until time.Time) (summary, error) {
	wide, err := widen(ctx, o, hookqueue.Gap{Since: until, Until: until})
	s, earliest := summary{map[[2]string][]rowGroup{}, wide.Since.Sub(until)}, map[string]time.Time{}
	if err != nil {
		return s, err
	}
	for e, from := range since {
		for _, consumer := range e.Consumers {
			earliest[consumer] = earlier(cmp.Or(earliest[consumer], from), from)
		}
	}
	for consumer, from := range earliest {
		groups, err := queryRows[rowGroup](ctx, o, rowGroups, hookqueue.Gap{Consumer: consumer, Since: from.Add(s.margin), Until: wide.Until})
		if err != nil {
			return s, err
		}
		for _, g := range groups {
			for _, tenant := range slices.Compact([]string{"", g.Tenant}) {
				s.groups[[2]string{consumer, tenant}] = append(s.groups[[2]string{consumer, tenant}], g)
			}
		}
	}
	return s, nil
}

// firstFor reports whether an endpoint may have rows since a time, and returns a seq before them.
func (s summary) firstFor(e *endpoints.Endpoint, consumer string, since time.Time) (start int64, found bool) {
	for _, g := range s.groups[[2]string{consumer, e.Tenant}] {
		if e.WantsType(g.Type) && !g.LastSent.Before(since.Add(s.margin)) && (!found || g.FirstSeq <= start) {
			start, found = g.FirstSeq-1, true
		}
	}
	return start, found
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
func CountWithoutCopy(ctx context.Context, o operator.Operator, e *endpoints.Endpoint, from, to time.Time) (n int, err error) {
	if !e.TakesTopics() {
		return 0, nil
	}
	o.Schema = cmp.Or(o.Schema, operator.DefaultSchema)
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
func widen(ctx context.Context, o operator.Operator, gap hookqueue.Gap) (hookqueue.Gap, error) {
	var now time.Time
	if err := (readcommitted.DB{Pool: o.DB}).QueryRow(ctx, `select clock_timestamp()`).Scan(&now); err != nil {
		return gap, fmt.Errorf("admin: read the database's clock: %w", err)
	}
	ahead := now.Sub(o.Mesh.Now()).Truncate(time.Second)
	gap.Since = gap.Since.Add(min(ahead, 0) - clockskew.Servers)
	gap.Until = gap.Until.Add(max(ahead, 0) + clockskew.Servers)
	return gap, nil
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
