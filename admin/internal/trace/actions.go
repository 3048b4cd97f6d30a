package trace

import (
	"context"
	"fmt"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/audit"
)

// actions adds the audit entries about the records found, and about the jobs that changed them.
func (t *tracer) actions(ctx context.Context) error {
	entries, whole, err := t.s.Audit.Since(ctx, t.since, func(e *client.AuditEntry) bool {
		return e.Outcome != audit.OutcomeRefused && (t.subjects[e.Target] != "" || t.subjects[e.EventId] != "" || t.jobs[e.Target])
	})
	if fatal := t.ignoreOutage(err, "the audit log"); fatal != nil || err != nil {
		return fatal
	}
	if !whole {
		t.markIncomplete(fmt.Sprintf("operator actions before the latest %d entries of the audit log", audit.MaxScan))
	}
	slices.Reverse(entries)
	items := make([]orderedItem, len(entries))
	for i, e := range entries {
		id := e.Target
		if t.subjects[id] == "" {
			id = e.EventId
		}
		it := t.itemFor(id)
		it.At = e.At.UTC()
		it.Kind = client.TraceItemsKindAudit
		it.Status = string(e.Outcome)
		it.Summary = fmt.Sprintf("%s by %s: %s%s", e.Action, e.Actor, e.Outcome, reasonSuffix(e.Reason))
		it.Details = map[string]any{"action": e.Action, "actor": e.Actor, "target": e.Target, "reason": e.Reason}
		if e.Code != "" {
			it.Details["code"] = e.Code
		}
		items[i] = orderedItem{traceItem: it, chain: "audit", position: [3]int{i}}
	}
	t.add(items)
	return nil
}

// addSubject adds a record to the set that later lookups search for. decision is the id of the last job that changed
// the record.
func (t *tracer) addSubject(id, kind, decision string, failed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.subjects[id] = kind
	if decision != "" {
		t.jobs[decision] = true
	}
	if failed {
		t.failed[id] = true
	}
}

// itemFor returns an item with the event, command or saga id set, according to the kind of the record.
func (t *tracer) itemFor(id string) (it traceItem) {
	switch t.subjects[id] {
	case "event":
		it.EventId = id
	case "command":
		it.CommandId = id
	case "saga":
		it.SagaId = id
	}
	return it
}
