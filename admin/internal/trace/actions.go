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
	entries, whole, err := t.s.Audit.About(ctx, t.since, func(e *client.AuditEntry) bool {
		return e.Outcome != audit.OutcomeRefused && (t.subjects[e.Target] != "" || t.subjects[e.EventId] != "" || t.jobs[e.Target])
	})
	if fatal := t.lacks(err, "the audit log"); fatal != nil || err != nil {
		return fatal
	}
	if !whole {
		t.lack(fmt.Sprintf("operator actions before the latest %d entries of the audit log", audit.AuditScan))
	}
	slices.Reverse(entries)
	items := make([]tracedItem, len(entries))
	for i, e := range entries {
		id := e.Target
		if t.subjects[id] == "" {
			id = e.EventId
		}
		it := t.about(id)
		it.At, it.Kind, it.Status = e.At.UTC(), client.TraceItemsKindAudit, string(e.Outcome)
		it.Summary = fmt.Sprintf("%s by %s: %s%s", e.Action, e.Actor, e.Outcome, reason(e.Reason))
		it.Details = map[string]any{"action": e.Action, "actor": e.Actor, "target": e.Target, "reason": e.Reason}
		if e.Code != "" {
			it.Details["code"] = e.Code
		}
		items[i] = tracedItem{traceItem: it, chain: "audit", place: [3]int{i}}
	}
	t.add(items)
	return nil
}

// found notes a record of the trace for further lookups. decision identifies the last job that changed it.
func (t *tracer) found(id, kind, decision string, failed bool) {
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

// about is an item about something that was found.
func (t *tracer) about(id string) (it traceItem) {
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
