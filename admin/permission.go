package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/render"
	"jetmesh/saga/command"
)

// A compensation command that was written in a transaction is an event of [command.BridgeConsumer] on its way. An action on that
// event also affects the command, and needs the permission for both.

const (
	viewEvents      = "outbox:event:view"
	viewCommands    = "outbox:compensation-command:view"
	viewDeadLetters = "outbox:dead-letter:view"
	viewSagas       = "outbox:saga:view"
	viewEndpoints   = "outbox:webhook-endpoint:view"
	viewRules       = "outbox:notification-rule:view"
	viewAudit       = "outbox:audit:view"
)

// lacks is the problem for a missing permission.
func lacks(permission string) *problem.Problem {
	return problem.Problemf(403, problem.CodeDenied, "the token lacks the permission "+permission).
		Header(fiber.HeaderWWWAuthenticate, `Bearer realm="jetmesh", error="insufficient_scope", scope="`+permission+`"`)
}

// mayDecide returns a function that names the permission the token lacks for a consumer's events, or "".
func mayDecide(ctx context.Context) func(consumer string) (lacking string) {
	actor := actorOf(ctx)
	verb := actor.needs[strings.LastIndex(actor.needs, ":")+1:]
	if verb == "discard" {
		verb = "skip"
	}
	needs := "outbox:compensation-command:" + verb
	allowed := actor.may(needs)
	return func(consumer string) string {
		if allowed || consumer != command.BridgeConsumer {
			return ""
		}
		return needs
	}
}

// decides refuses an operation about an event of a consumer to a token that lacks a permission for it.
func decides(ctx context.Context, consumer string) error {
	if needs := mayDecide(ctx)(consumer); needs != "" {
		return lacks(needs)
	}
	return nil
}

// sends refuses endpoints that would send commands to a caller that may not view them.
func sends(ctx context.Context, consumers []string) error {
	if slices.Contains(consumers, command.BridgeConsumer) && !actorOf(ctx).may(viewCommands) {
		return lacks(viewCommands)
	}
	return nil
}

// hidden is the permission without which the actor sees no more than the state of a record; "" if it sees all.
func (a caller) hidden(view, consumer string) string {
	switch {
	case !a.may(view):
		return view
	case consumer == command.BridgeConsumer && !a.may(viewCommands):
		return viewCommands
	}
	return ""
}

// shown strips the fields that the token may not view, since an action responds with its record.
func (a caller) shown(body any) any {
	switch b := body.(type) {
	case client.EventDetail:
		a.showEvent(&b)
		return b
	case client.EventEnqueued:
		if b.Existing { // else it is the token's own
			a.showEvent(&b.Record)
		}
		return b
	case client.CommandDetail:
		a.showCommand(&b)
		return b
	case client.CommandEnqueued:
		if b.Existing {
			a.showCommand(&b.Record)
		}
		return b
	case client.SagaDetail:
		if b.Withheld = a.hidden(viewSagas, ""); b.Withheld != "" {
			b.Cause, b.UndoError = "", ""
			for i := range b.Steps {
				b.Steps[i].Error = ""
			}
		}
		return b
	case client.WebhookEndpoint:
		a.showEndpoint(&b)
		return b
	case client.WebhookEndpointList:
		for i := range b.Items {
			a.showEndpoint(&b.Items[i])
		}
		return b
	case client.DeadLetter:
		a.showDeadLetter(&b)
		return b
	case client.DeadLetterPage:
		for i := range b.Items {
			a.showDeadLetter(&b.Items[i])
		}
		return b
	}
	return body
}

func (a caller) showEvent(d *client.EventDetail) {
	if d.Withheld = a.hidden(viewEvents, d.Consumer); d.Withheld != "" {
		d.Payload, d.PayloadBase64, d.Headers, d.Attempts, d.Records, d.ErrorMessage = nil, "", nil, nil, nil, ""
	}
}

func (a caller) showCommand(d *client.CommandDetail) {
	if d.Withheld = a.hidden(viewCommands, ""); d.Withheld != "" {
		d.Payload, d.PayloadBase64, d.Headers, d.Attempts, d.ErrorMessage = nil, "", nil, nil, ""
	}
}

func (a caller) showDeadLetter(d *client.DeadLetter) {
	if d.Withheld = a.hidden(viewDeadLetters, d.Consumer); d.Withheld != "" {
		d.Payload, d.PayloadBase64, d.Headers, d.Attempts, d.ErrorMessage = nil, "", nil, nil, ""
	}
}

// showGroup removes the real errors that the token may not read.
func (a caller) showGroup(g *client.FailureGroup) {
	if a.hidden(viewEvents, g.Consumer) == "" {
		return
	}
	g.SampleError = ""
	variants := render.OrZero(g.Variants)
	for i := range variants {
		variants[i].SampleError = ""
	}
}

// unsearched is the consumer whose errors the token may not read, or "". A search would reveal them by its hits.
func unsearched(ctx context.Context) string {
	if actorOf(ctx).may(viewCommands) {
		return ""
	}
	return command.BridgeConsumer
}

// maySearch refuses a bulk action's search to a token that may act on records, but not view them.
func maySearch(ctx context.Context, text, view string) error {
	if text != "" && !actorOf(ctx).may(view) {
		return lacks(view)
	}
	return nil
}

// showEndpoint hides from a tenant who else changed an endpoint: it may have been an operator.
func (a caller) showEndpoint(e *client.WebhookEndpoint) {
	if a.token != nil && a.token.Tenant != nil && e.UpdatedBy != a.Name {
		e.UpdatedBy = ""
	}
}
