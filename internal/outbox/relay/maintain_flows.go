package relay

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/outbox/store"
)

const purgeKeptEvents = `
with gone as (
	delete from {{schema}}.flow_kept where ctid = any(array(
		select ctid from {{schema}}.flow_kept where committed_by < now() - $1::float8 * interval '1 s' order by committed_by limit $2::int
		for update skip locked))
	returning definition, event_type, kind
),
counted as (
	insert into {{schema}}.flow_dropped as d (definition, event_type, slot, events, last_at)
	select definition, event_type, ` + flowstate.FirstDroppedSlot + `, count(*), now() from gone where kind = '` + flowstate.TypeKept + `' group by 1, 2
	on conflict (definition, event_type, slot) do update set events = d.events + excluded.events, last_at = now()
)
select count(*) from gone`

// purgeKeptEvents deletes the awaited events for which no flow has started in time, and counts them as dropped.
func (p *purger) purgeKeptEvents(ctx context.Context) error {
	for {
		began := time.Now()
		var gone int
		if err := p.queryAsyncCommit(ctx, purgeKeptEvents, []any{flowstate.PurgeEvents.Seconds(), purgeBatch}, &gone); err != nil {
			return fmt.Errorf("purge the events that found no flow: %w", err)
		}
		if gone < purgeBatch {
			return nil
		}
		if err := store.Throttle(ctx, time.Since(began)); err != nil {
			return err
		}
	}
}
