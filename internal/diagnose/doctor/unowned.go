package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
)

// unownedRowsSQL counts each consumer's unowned events, within a row budget that all consumers share. No index finds
// unowned rows, but table meta records where they begin.
const unownedRowsSQL = `
select u.key, w.unowned, w.looked = budget.most, w.oldest
from {{schema}}.meta m, lateral (select greatest(100, 50000 / greatest(count(*), 1)) as most from jsonb_object_keys(m.unowned_from)) budget,
	jsonb_each_text(m.unowned_from) u, lateral (
		select count(*) as looked, count(*) filter (where waits) as unowned, coalesce(extract(epoch from now() - min(created_at) filter (where waits)), 0)::float8 as oldest
		from (
			select o.created_at, o.unowned and o.status = 'dispatched' and o.content_type <> $1 as waits from {{schema}}.outbox o
			where (o.consumer, o.seq) >= (u.key, u.value::bigint) and o.consumer <= u.key order by o.consumer, o.seq limit budget.most
		) o
	) w
where w.unowned > 0 order by u.key`

// checkUnownedEvents reports consumers with events that only taps have received. This is a problem only if the consumer
// now has an owner.
var checkUnownedEvents = check{"outbox.unowned", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	type unowned struct {
		Consumer string
		Events   int64
		More     bool
		Oldest   float64
	}
	var list []unowned
	err = e.read(ctx, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, e.Schema.SQL(unownedRowsSQL), mesh.ErasedContentType)
		if err == nil {
			list, err = pgx.CollectRows(rows, pgx.RowToStructByPos[unowned])
		}
		return err
	})
	if err != nil || len(list) == 0 {
		return nil, err
	}
	durables, err := engine.Of(e.m).Registry.Durables(ctx)
	if err != nil {
		return nil, err
	}
	for _, u := range list {
		count, oldest := quantity.Of(u.Events, "event"), time.Duration(u.Oldest*float64(time.Second))
		if u.More {
			count = "at least " + count
		}
		f := ok("%s went to taps only, the oldest %s ago; an owner that starts within their retention gets them", count, formatAge(oldest))
		if i := slices.IndexFunc(durables, func(d meshtype.Durable) bool { return slices.Contains(d.Consumers, u.Consumer) }); i >= 0 {
			owner := durables[i]
			waits := "wait for their"
			if u.Events == 1 {
				waits = "waits for its"
			}
			f = ok("%s that went to taps only %s handover to %s", count, waits, owner.Subscription).fact("owner", owner.Subscription)
			if owner.Ordered {
				f.Found += ", and newer events wait behind them"
			}
			if e.m.Now().Sub(owner.Created) >= e.Unpublished {
				f = f.level(Warning, "a relay must be active; unless the handover is under way, see its log")
			}
		}
		f.Subject = u.Consumer
		findings = append(findings, f.fact("events", u.Events).fact("oldestSeconds", seconds(oldest)))
	}
	return findings, nil
}}
