package server

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/outbox/store"
)

const (
	// conflictWindow is how far back the audit log is searched for the cause of a conflict.
	conflictWindow = 24 * time.Hour
	// conflictTimeout limits that search, because the refusal matters more than its explanation.
	conflictTimeout = 3 * time.Second
)

// leavesTargetUnchanged lists the actions that cannot have caused a conflict.
var leavesTargetUnchanged = map[string]bool{"pingWebhookEndpoint": true, "redeliverToWebhookEndpoint": true, "replayToWebhookEndpoint": true, "testNotificationRule": true}

// explainConflict adds the latest operator action to the error for a record that has changed (409 or 412).
func (x *exchange) explainConflict(ctx context.Context, err error) error {
	if err == nil || x.pathValues["id"] == "" {
		return err
	}
	p := problem.Of(err)
	if p.Code != problem.CodePrecondition && p.Code != problem.CodeTransition {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, conflictTimeout)
	defer cancel()
	if e := x.lastAction(ctx, x.pathValues["id"]); e != nil {
		p.LastAction = &client.AuditEntry{Seq: e.Seq, At: e.At, Actor: e.Actor, Action: e.Action, Target: e.Target, Outcome: e.Outcome, Reason: e.Reason}
		p.Detail += fmt.Sprintf("; the last action on it was %s by %s at %s", e.Action, e.Actor, e.At.UTC().Format(time.RFC3339))
		if e.Reason != "" {
			p.Detail += fmt.Sprintf(" (%q)", e.Reason)
		}
	}
	return p
}

// lastAction finds the latest action on a record, or the start of the job that changed it. For events and commands, the
// permission to view the record is enough. For other records, the caller needs the permission to view the audit log.
func (x *exchange) lastAction(ctx context.Context, id string) *client.AuditEntry {
	s, allowed, job := x.s.deps, x.actor.May(access.ViewAudit), ""
	switch resource, _, _ := strings.Cut(strings.TrimPrefix(x.op.Path, "/api/v1/admin/outbox/"), "/"); resource {
	case "events":
		row, _, rec, err := s.Operator.Get(ctx, id)
		if err != nil || sameGeneration(x.c.Get(fiber.HeaderIfMatch), row) {
			return nil
		}
		if rec != nil {
			job = rec.DecisionID
		}
		allowed = allowed || x.actor.MissingPermission(access.ViewEvents, row.Consumer) == ""
	case "compensation-commands":
		cmd, _, err := s.Commands.Get(ctx, id)
		if err != nil {
			return nil
		}
		job = cmd.DecisionID
		allowed = allowed || x.actor.May(access.ViewCommands)
	}
	if !allowed {
		return nil
	}
	entries, _, err := s.Audit.Since(ctx, s.Now().Add(-conflictWindow), func(e *client.AuditEntry) bool {
		return e.Outcome == audit.OutcomeOK && e.Code == "" && !leavesTargetUnchanged[e.Action] && (e.Target == id || job != "" && e.Target == job && !strings.HasSuffix(e.Action, "Job"))
	})
	if err != nil || len(entries) == 0 {
		return nil
	}
	return &entries[0]
}

// sameGeneration reports whether no operator has acted on an event since its ETag was read. See [operator.Version].
func sameGeneration(ifMatch string, row store.Row) bool {
	return strings.HasPrefix(ifMatch, `"`+strconv.Itoa(row.Generation)+".")
}
