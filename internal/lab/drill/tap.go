//go:build unix

package drill

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

// isTapCopy is true of the outbox rows of the tap and of the webhooks' routers.
const isTapCopy = `(consumer like '` + workload.Tap + `-on-%' or consumer like 'webhook-router-on-%')`

// countUntapped counts the events that the tap has no copy of yet.
func (d *drill) countUntapped(ctx context.Context) (n int, err error) {
	counts, err := queryAll[struct{ N int }](ctx, d, `
		select count(*) from mesh.outbox o where consumer = any($1)
			and not exists (select from mesh.outbox c where c.id = mesh.topic_copy_id(o.id, $2::text || '-on-' || o.consumer, 0))`,
		workload.TapSources, workload.Tap)
	for _, c := range counts {
		n += c.N
	}
	return n, err
}

// checkTap demands that the tap got each committed event of its sources, and none before its predecessor. No fault
// excuses either.
func (o *oracle) checkTap() {
	first := map[string]time.Duration{} // by event id
	for _, entry := range o.e.Journal {
		if at, seen := first[entry.EventID]; entry.Kind == workload.Tapped && (!seen || entry.At < at) {
			first[entry.EventID] = entry.At
		}
	}
	previous := map[string]Order{} // by aggregate; Orders are sorted
	for _, order := range o.e.Orders {
		if !slices.Contains(o.e.TapSources, order.Consumer) {
			continue
		}
		at, tapped := first[order.EventID]
		if !tapped {
			o.addFinding("tap", order.EventID, "never reached the tap")
			continue
		}
		if ahead, follows := previous[order.Aggregate]; follows && at < first[ahead.EventID] {
			o.addFinding("tap", order.EventID, "(number %d of %s) reached the tap %s before event %s ahead of it",
				order.N, order.Aggregate, first[ahead.EventID]-at, ahead.EventID)
		}
		previous[order.Aggregate] = order
	}
}
