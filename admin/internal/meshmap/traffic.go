package meshmap

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// window is the period that rates cover.
const window = 5 * time.Minute

// limits bound the work of one reading, whatever the size of the outbox.
type limits struct {
	kinds   int // combinations of consumer, event type and aggregate type; also published types
	counted int // recent events, shared among the kinds that have any
}

var defaultLimits = limits{kinds: 10_000, counted: 200_000}

const useIndexes = `set local enable_seqscan = off; set local enable_bitmapscan = off; set local jit = off`

// selectRoutes skips through the index outbox_kind, from the newest event of one kind to that of the next. If a kind has
// more recent events than its share, its rate covers only the time of the newest ones. The array keeps
// consumer in the sort order, so the planner cannot choose outbox_created and read all recent events for each kind.
// The copies of taps are left out, because no service writes them.
const selectRoutes = `
with recursive kinds as (
	(select consumer, event_type, aggregate_type, created_at, headers ? '` + mesh.PublishedIDHeader + `' as copy, ` + taps.OriginalConsumer + ` as source
	from {{schema}}.outbox o order by consumer desc, event_type desc, aggregate_type desc, created_at desc limit 1)
	union all
	select o.* from kinds k, lateral (
		select consumer, event_type, aggregate_type, created_at, headers ? '` + mesh.PublishedIDHeader + `', ` + taps.OriginalConsumer + `
		from {{schema}}.outbox o where (consumer, event_type, aggregate_type) < (k.consumer, k.event_type, k.aggregate_type)
		order by consumer desc, event_type desc, aggregate_type desc, created_at desc limit 1) o
),
listed as (select * from kinds where source = consumer limit $2),
share as (select $3 / greatest(count(*), 1) as events from listed where created_at > now() - $1::interval)
select k.consumer, k.event_type, k.copy, max(k.created_at), count(*),
	sum(60 * r.events / greatest(extract(epoch from case when r.events < share.events then $1 else now() - r.oldest end), 1))::float8
from listed k, share, lateral (
	select count(*) as events, min(created_at) as oldest from (
		select created_at from {{schema}}.outbox
		where consumer = any(array[k.consumer]) and event_type = k.event_type and aggregate_type = k.aggregate_type
			and created_at > now() - $1::interval
		order by consumer desc, created_at desc limit share.events) e) r
group by 1, 2, 3 order by 2, 1`

// selectTopics finds each type's last event before the window by bisection, since no index covers numbered_at. The
// difference of the ordinals is the count.
const selectTopics = `
select t.event_type, t.last_at, case when t.last_at <= now() - $1::interval then 0 else t.published - (
	with recursive search (low, high, ordinal) as (
		select 0::bigint, t.last_position, t.purged
		union all
		select coalesce(e.position, s.low), case when e.position is null then (s.low + s.high - 1) / 2 else s.high end,
			coalesce(e.ordinal, s.ordinal)
		from search s left join lateral (
			select position, ordinal, numbered_at from {{schema}}.topic_event
			where event_type = t.event_type and position > (s.low + s.high - 1) / 2 order by position limit 1
		) e on e.numbered_at <= now() - $1::interval
		where s.low < s.high)
	select max(ordinal) from search) end
from {{schema}}.topic t where t.published > t.purged order by 1 limit $2`

// readTraffic lists the event types that an outbox keeps, with their rates.
func readTraffic(ctx context.Context, db *pgxpool.Pool, schema outbox.Schema, most limits) (client.Traffic, error) {
	t := client.Traffic{WindowSeconds: int(window.Seconds())}
	err := pgx.BeginTxFunc(ctx, db, readcommitted.ReadOnly, func(tx pgx.Tx) error {
		missing, err := operator.Schema(schema).MissingIndexes(ctx, tx)
		if err != nil {
			return err
		}
		if slices.Contains(missing, "outbox_kind") { // each step of selectRoutes would read the whole table
			return problem.New(http.StatusServiceUnavailable, problem.CodeUnavailable, "the index outbox_kind is missing: run `jetmesh migrate up`")
		}
		if _, err := tx.Exec(ctx, useIndexes); err != nil {
			return err
		}
		rows, _ := tx.Query(ctx, schema.SQL(selectTopics), window, most.kinds) // CollectRows returns the error
		t.Topics, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (p client.TrafficTopic, err error) {
			var events int64
			err = row.Scan(&p.EventType, &p.LastAt, &events)
			p.LastAt = p.LastAt.UTC()
			p.PerMinute = float64(events) / window.Minutes()
			return p, err
		})
		if err != nil {
			return err
		}
		kinds := 0
		rows, _ = tx.Query(ctx, schema.SQL(selectRoutes), window, most.kinds, most.counted)
		t.Routes, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (r client.TrafficRoute, err error) {
			var n int
			err = row.Scan(&r.Consumer, &r.EventType, &r.Copies, &r.LastAt, &n, &r.PerMinute)
			r.LastAt = r.LastAt.UTC()
			r.PerMinute = round(r.PerMinute)
			kinds += n
			return r, err
		})
		t.Truncated = kinds == most.kinds || len(t.Topics) == most.kinds
		return err
	})
	if err != nil {
		return t, fmt.Errorf("meshmap: read the outbox's traffic: %w", err)
	}
	return t, nil
}
