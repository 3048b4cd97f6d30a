package trace

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/flowops"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/text/clip"
	"jetmesh/outbox"
)

// flows adds the flows whose id, aggregate id or trace id is the traced id, and those to which the rows belong. It
// returns their number.
func (t *tracer) flows(ctx context.Context, rows []store.Row) (found int, err error) {
	store := t.s.Flows()
	if ok, err := store.Readable(ctx); !ok {
		return 0, t.ignoreOutage(err, "the flows")
	}
	var ids []string
	add := func(id string) {
		if id != "" && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	filters := []flowstore.Filter{{AggregateID: t.id}}
	if !t.onlyAggregate() {
		add(t.id)
		filters = append(filters, flowstore.Filter{TraceID: t.id})
	}
	for _, f := range filters {
		page, _, err := store.List(ctx, f, maxSagas+1, "")
		if err != nil {
			return 0, t.ignoreOutage(err, "the flows")
		}
		for i := range page {
			if !t.onlyAggregate() || page[i].AggregateType == t.aggregateType {
				add(page[i].ID)
			}
		}
	}
	for i := range rows {
		add(flowOf(&rows[i]))
	}
	if len(ids) > maxSagas+1 {
		ids = ids[:maxSagas+1]
		t.markIncomplete(fmt.Sprintf("flows beyond the latest %d", maxSagas))
	}
	for _, id := range ids {
		switch row, err := store.Get(ctx, id); {
		case errors.Is(err, flowstore.ErrNotFound):
		case err != nil:
			return found, t.ignoreOutage(err, "the flows")
		default:
			found++
			t.flow(ctx, &row.Flow)
		}
	}
	return found, nil
}

// flow adds a flow's history. Its items have the kinds of a saga's, because clients accept only the known kinds.
func (t *tracer) flow(ctx context.Context, f *flowstate.Flow) {
	died := slices.ContainsFunc(f.History, func(e flowstate.Entry) bool { return e.Kind == string(flowstate.Dead) })
	t.addSubject(f.ID, "saga", "", died)
	var items []orderedItem
	for i, e := range f.History {
		if e.Actor != "" && e.Kind != flowstate.EntryErased && access.ActorOf(ctx).May(access.ViewAudit) {
			continue // the audit log has the action
		}
		phrase, _, _ := strings.Cut(flowops.Describe(e), "\n")
		it := traceItem{At: e.At.UTC(), Kind: "saga-step", SagaId: f.ID, Status: e.Kind, Summary: "flow " + f.Definition + ": " + clip.Text(phrase, 400),
			Details: map[string]any{"flow": true, "name": f.Definition, "step": e.Step}}
		if e.Kind == flowstate.EntryStarted {
			it.Kind = "saga"
			it.Status = string(flowstate.Running)
			it.Summary = fmt.Sprintf("flow %s started for %s", f.Definition, f.AggregateID)
			it.Details = map[string]any{"flow": true, "name": f.Definition, "outcome": string(f.State), "step": f.Step(), "traceId": f.TraceID,
				"aggregateType": f.AggregateType, "aggregateId": f.AggregateID}
			if f.Problem != "" && f.State.Finished() {
				it.Details["flagged"] = true
			}
		}
		items = append(items, orderedItem{traceItem: it, position: [3]int{i}})
	}
	t.add(items)
}

// findFlow notes the trace of the flow that has this id.
func (c *collector) findFlow(ctx context.Context, id string) error {
	if ok, err := c.s.Flows().Readable(ctx); !ok {
		return c.ignoreOutage(err, "the flows")
	}
	row, err := c.s.Flows().Get(ctx, id)
	if err == nil {
		c.traces[row.TraceID] = row.StartedAt
	} else if !errors.Is(err, flowstore.ErrNotFound) {
		return c.ignoreOutage(err, "the flows")
	}
	return nil
}

// dropPurgeTimers removes the timers that will purge a trace's finished flows. They would show a finished request as
// scheduled for days. If the flows cannot be read, the timers stay.
func (c *collector) dropPurgeTimers(ctx context.Context, traceID string) error {
	timers := map[string]string{} // by flow
	for id, r := range c.written {
		if r.TraceID == traceID && r.Type == flowstate.TypeTimer && r.Status == outbox.StatusScheduled && !c.matches[id] {
			timers[r.AggregateID] = id
		}
	}
	if len(timers) == 0 {
		return nil
	}
	if ok, err := c.s.Flows().Readable(ctx); !ok {
		return c.ignoreOutage(err, "the flows")
	}
	flows, _, err := c.s.Flows().List(ctx, flowstore.Filter{TraceID: traceID}, maxEvents, "")
	for i := range flows {
		if flows[i].State.Finished() {
			delete(c.written, timers[flows[i].ID])
		}
	}
	return c.ignoreOutage(err, "the flows")
}
