package trace

import (
	"context"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/outbox/store"
	"jetmesh/outbox"
)

// postponedAmong returns the ids of the retrying rows that their handlers have postponed.
func postponedAmong(ctx context.Context, s *handler.Deps, rows []store.Row) (map[string]bool, error) {
	waits, err := s.Waits(ctx, handler.Unsettled(rows))
	ids := map[string]bool{}
	for i := range rows {
		if rows[i].Status == outbox.StatusFailed && waits[rows[i].Seq].Kind.IsPlanned() {
			ids[rows[i].ID] = true
		}
	}
	return ids, err
}

// markPostponed sets details.planned on the items that say retrying only because of postponements. failsAtEndpoint reports
// whether an event is retrying or exhausted at a webhook endpoint.
func (t *tracer) markPostponed(ctx context.Context, rows []store.Row, failsAtEndpoint func(id string) bool) error {
	postponed, err := postponedAmong(ctx, t.s.Deps, rows)
	onlyPostponed := map[string]bool{} // by published event: whether that holds for all its retrying copies
	for i := range t.items {
		it := &t.items[i]
		if id, isCopy := it.Details["copyId"].(string); isCopy && it.Status == eventstate.Retrying {
			all, seen := onlyPostponed[it.EventId]
			onlyPostponed[it.EventId] = postponed[id] && (all || !seen)
			if postponed[id] {
				it.Details["planned"] = true
			}
		}
	}
	for i := range t.items {
		it := &t.items[i]
		planned := postponed[it.EventId] && !failsAtEndpoint(it.EventId) || onlyPostponed[it.EventId]
		if it.Kind == "event" && it.Details["state"] == eventstate.Retrying && planned {
			it.Details["planned"] = true
		}
	}
	return t.ignoreOutage(err, "postponements")
}

// onlyPostponed reports whether every retrying step is postponed.
func onlyPostponed(steps []client.TraceNode) bool {
	return !slices.ContainsFunc(steps, func(n client.TraceNode) bool { return n.State == eventstate.Retrying && !n.Planned })
}
