package server

import (
	"context"
	"encoding/json"
	"net/url"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/audit"
	"jetmesh/mesh"
)

// writeAudit writes an entry to the audit log. It skips previews, which change nothing.
func (x *exchange) writeAudit(ctx context.Context, outcome string, status int, code, target, event string) error {
	e := x.auditEntry(outcome, status, code)
	if e.DryRun {
		return nil
	}
	e.EventId = event
	if e.Target == "" {
		e.Target = target
	}
	if name := audit.TargetName(x.c.Response().Body()); outcome == audit.OutcomeOK && e.Target != "" && name != e.Target {
		e.TargetName = name
	}
	return x.s.deps.Audit.Write(ctx, e)
}

// auditEntry builds the request's audit entry.
func (x *exchange) auditEntry(outcome string, status int, code string) client.AuditEntry {
	e := client.AuditEntry{
		At: time.Now().UTC(), Actor: x.actor.Name, TokenId: x.actor.TokenID, Remote: x.c.Context().RemoteIP().String(), Action: x.op.ID,
		Permission: x.op.Permission, Outcome: client.AuditEntryOutcome(outcome), Status: status, Code: code, RequestId: x.requestID,
		Outbox: x.s.deps.Outbox.DisplayName(), MovedFrom: x.moved.From, MovedTo: x.moved.To,
	}
	for _, value := range x.pathValues { // a path has at most one parameter
		if text, err := url.PathUnescape(value); err == nil {
			e.Target = text
		}
	}
	if span, ok := (&mesh.Event{TraceParent: x.c.Get("traceparent")}).SpanContext(); ok {
		e.TraceId = span.TraceID().String()
	}
	var fields struct {
		Reason string `json:"reason"`
		DryRun bool   `json:"dryRun"`
	}
	if x.authenticated && (len(x.body) <= maxActionBody || len(x.op.RawFields) > 0) && json.Unmarshal(x.body, &fields) == nil {
		e.Reason = fields.Reason
		e.DryRun = fields.DryRun && x.op.Body != nil && x.op.Body.Properties["dryRun"] != nil
	}
	return e
}
