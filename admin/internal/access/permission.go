package access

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
	ViewEvents      = "outbox:event:view"
	ViewCommands    = "outbox:compensation-command:view"
	ViewDeadLetters = "outbox:dead-letter:view"
	ViewSagas       = "outbox:saga:view"
	ViewEndpoints   = "outbox:webhook-endpoint:view"
	ViewRules       = "outbox:notification-rule:view"
	ViewAudit       = "outbox:audit:view"
)

// Lacks is the problem for a missing permission.
func Lacks(permission string) *problem.Problem {
	return problem.Problemf(403, problem.CodeDenied, "the token lacks the permission "+permission).
		Header(fiber.HeaderWWWAuthenticate, `Bearer realm="jetmesh", error="insufficient_scope", scope="`+permission+`"`)
}

// MayDecide returns a function that names the permission the token lacks for a consumer's events, or "".
func MayDecide(ctx context.Context) func(consumer string) (lacking string) {
	actor := ActorOf(ctx)
	verb := actor.Needs[strings.LastIndex(actor.Needs, ":")+1:]
	if verb == "discard" {
		verb = "skip"
	}
	needs := "outbox:compensation-command:" + verb
	allowed := actor.May(needs)
	return func(consumer string) string {
		if allowed || consumer != command.BridgeConsumer {
			return ""
		}
		return needs
	}
}

// Decides refuses an operation about an event of a consumer to a token that lacks a permission for it.
func Decides(ctx context.Context, consumer string) error {
	if needs := MayDecide(ctx)(consumer); needs != "" {
		return Lacks(needs)
	}
	return nil
}

// Sends refuses endpoints that would send commands to a caller that may not view them.
func Sends(ctx context.Context, consumers []string) error {
	if slices.Contains(consumers, command.BridgeConsumer) && !ActorOf(ctx).May(ViewCommands) {
		return Lacks(ViewCommands)
	}
	return nil
}

// Hidden is the permission without which the actor sees no more than the state of a record; "" if it sees all.
func (a Caller) Hidden(view, consumer string) string {
	switch {
	case !a.May(view):
		return view
	case consumer == command.BridgeConsumer && !a.May(ViewCommands):
		return ViewCommands
	}
	return ""
}

// Shown strips the fields that the token may not view, since an action responds with its record.
func (a Caller) Shown(body any) any {
	switch b := body.(type) {
	case client.EventDetail:
		a.ShowEvent(&b)
		return b
	case client.EventEnqueued:
		if b.Existing { // else it is the token's own
			a.ShowEvent(&b.Record)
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
		if b.Withheld = a.Hidden(ViewSagas, ""); b.Withheld != "" {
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

func (a Caller) ShowEvent(d *client.EventDetail) {
	if d.Withheld = a.Hidden(ViewEvents, d.Consumer); d.Withheld != "" {
		d.Payload, d.PayloadBase64, d.Headers, d.Attempts, d.Records, d.ErrorMessage = nil, "", nil, nil, nil, ""
	}
}

func (a Caller) showCommand(d *client.CommandDetail) {
	if d.Withheld = a.Hidden(ViewCommands, ""); d.Withheld != "" {
		d.Payload, d.PayloadBase64, d.Headers, d.Attempts, d.ErrorMessage = nil, "", nil, nil, ""
	}
}

func (a Caller) showDeadLetter(d *client.DeadLetter) {
	if d.Withheld = a.Hidden(ViewDeadLetters, d.Consumer); d.Withheld != "" {
		d.Payload, d.PayloadBase64, d.Headers, d.Attempts, d.ErrorMessage = nil, "", nil, nil, ""
	}
}

// ShowGroup removes the real errors that the token may not read.
func (a Caller) ShowGroup(g *client.FailureGroup) {
	if a.Hidden(ViewEvents, g.Consumer) == "" {
		return
	}
	g.SampleError = ""
	variants := render.OrZero(g.Variants)
	for i := range variants {
		variants[i].SampleError = ""
	}
}

// Unsearched is the consumer whose errors the token may not read, or "". A search would reveal them by its hits.
func Unsearched(ctx context.Context) string {
	if ActorOf(ctx).May(ViewCommands) {
		return ""
	}
	return command.BridgeConsumer
}

// MaySearch refuses a bulk action's search to a token that may act on records, but not view them.
func MaySearch(ctx context.Context, text, view string) error {
	if text != "" && !ActorOf(ctx).May(view) {
		return Lacks(view)
	}
	return nil
}

// showEndpoint hides from a tenant who else changed an endpoint: it may have been an operator.
func (a Caller) showEndpoint(e *client.WebhookEndpoint) {
	if a.Token != nil && a.Token.Tenant != nil && e.UpdatedBy != a.Name {
		e.UpdatedBy = ""
	}
}
