package server

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/idempotency"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/spec"
)

// runAction runs a mutating operation: once per Idempotency-Key, and only after an audit entry.
func (x *exchange) runAction(ctx context.Context) error {
	var claim string
	var revision uint64
	if key := unquoteKey(x.c.Get(idempotency.Header)); key != "" {
		earlier, name, at, err := x.claimKey(ctx, key)
		if err != nil {
			p := problem.Of(err)
			if x.writeAudit(ctx, audit.OutcomeRefused, p.Status, p.Code, "", "") != nil {
				p.WithHeader(headerAudit, "missing")
			}
			return x.fail(p)
		}
		if earlier != nil {
			return x.replayResponse(ctx, earlier)
		}
		claim = name
		revision = at
	}
	if err := x.writeAudit(ctx, audit.OutcomeBegun, 0, "", "", ""); err != nil {
		x.s.metrics.auditFailures.Inc()
		p := problem.New(503, problem.CodeUnavailable, problem.Message(audit.ErrUnavailable)).WithHeader(headerAudit, "missing").WithHeader(fiber.HeaderRetryAfter, "1")
		p.Cause = err
		x.storeResponse(ctx, claim, revision, p.Status, p.Code)
		return x.fail(p)
	}
	status, code, target, event := 500, problem.CodeInternal, "", "" // the audit entry keeps these values if the handler panics or the response cannot be written
	defer func() {
		outcome := audit.OutcomeOK
		switch {
		case status >= 500:
			outcome = audit.OutcomeFailed
		case status >= 400:
			outcome = audit.OutcomeRefused
		}
		if err := x.writeAudit(ctx, outcome, status, code, target, event); err != nil {
			x.s.metrics.auditFailures.Inc()
			x.s.log.Error().Err(err).Str("request_id", x.requestID).Str("action", x.op.ID).Msg("the outcome of an action is missing in the audit log")
			x.c.Set(headerAudit, "missing")
		}
		x.storeResponse(ctx, claim, revision, status, code)
	}()
	if err := x.perform(ctx); err != nil {
		return err
	}
	status, code, target, event = x.outcome()
	return nil
}

// claimKey claims the request's Idempotency-Key; see [idempotency.Store.Begin].
func (x *exchange) claimKey(ctx context.Context, key string) (earlier *idempotency.Response, name string, revision uint64, err error) {
	if usesOutboxTables(x.op) && x.inAll == nil { // an action in all outboxes is the same at every server
		if x.outbox, err = x.s.deps.Outbox.ReadOrLast(ctx); err != nil {
			return nil, "", 0, err
		}
	}
	return x.s.responses.Begin(ctx, x.outbox, x.actor.OwnerID(), key, x.fingerprint())
}

// usesOutboxTables reports whether an operation acts on the tables of the server's outbox.
func usesOutboxTables(op *spec.Operation) bool {
	resource, _, _ := strings.Cut(strings.TrimPrefix(op.Path, "/api/v1/admin/outbox/"), "/")
	return slices.Contains([]string{"events", "scheduled-events", "recurring-events", "sagas", "flows", "topics", "erasures"}, resource) ||
		op.ID == "redeliverToWebhookEndpoint" || op.ID == "replayToWebhookEndpoint"
}

func (x *exchange) fingerprint() string {
	return bucket.Digest(x.c.Method(), x.c.Path(), string(x.c.Request().URI().QueryString()), x.c.Get(fiber.HeaderIfMatch), string(x.body))
}

// outcome extracts the audit entry's fields from the response.
func (x *exchange) outcome() (status int, code, target, event string) {
	status = x.c.Response().StatusCode()
	var fields struct {
		ID      string `json:"id"`
		Code    string `json:"code"`
		EventID string `json:"eventId"`
		Record  struct {
			ID string `json:"id"`
		} `json:"record"`
	}
	if json.Unmarshal(x.c.Response().Body(), &fields) != nil {
		return status, "", "", ""
	}
	if fields.ID == "" {
		fields.ID = fields.Record.ID
	}
	return status, fields.Code, fields.ID, fields.EventID
}

// storeResponse stores the response under the request's Idempotency-Key. If that fails, the response is still sent, and
// a repeat finds the action already done.
func (x *exchange) storeResponse(ctx context.Context, claim string, revision uint64, status int, code string) {
	if claim == "" {
		return
	}
	a := idempotency.Response{Fingerprint: x.fingerprint(), Outbox: x.outbox.Current(), Status: status, Body: x.c.Response().Body(), Headers: map[string]string{}}
	a.Incomplete = x.incomplete
	for _, name := range []string{fiber.HeaderContentType, fiber.HeaderETag, fiber.HeaderLocation} {
		if value := x.c.GetRespHeader(name); value != "" {
			a.Headers[name] = value
		}
	}
	if err := x.s.responses.End(ctx, claim, revision, a, code); err != nil {
		x.s.log.Warn().Err(err).Str("request_id", x.requestID).Msg("cannot store the response for an Idempotency-Key")
	}
}

func (x *exchange) replayResponse(ctx context.Context, a *idempotency.Response) error {
	for name, value := range a.Headers {
		x.c.Set(name, value)
	}
	x.c.Set(headerReplayed, "true")
	x.c.Status(a.Status)
	if err := x.c.Send(validUTF8(a.Body)); err != nil {
		return err
	}
	outcome := audit.OutcomeOK
	if a.Status >= 400 {
		outcome = audit.OutcomeRefused
	}
	_, _, target, event := x.outcome()
	if x.writeAudit(ctx, outcome, a.Status, "repeated", target, event) != nil {
		x.c.Set(headerAudit, "missing")
	}
	return nil
}

// unquoteKey removes the quotes from an Idempotency-Key that was sent as an RFC 8941 string.
func unquoteKey(key string) string {
	if len(key) > 1 && key[0] == '"' && key[len(key)-1] == '"' {
		return key[1 : len(key)-1]
	}
	return key
}
