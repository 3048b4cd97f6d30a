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

// Denied is the problem for a missing permission.
func Denied(permission string) *problem.Problem {
	return problem.New(403, problem.CodeDenied, "the token lacks the permission "+permission).
		WithHeader(fiber.HeaderWWWAuthenticate, `Bearer realm="jetmesh", error="insufficient_scope", scope="`+permission+`"`)
}

// MissingForConsumer returns a function that names the permission the token lacks for a consumer's events, or "".
func MissingForConsumer(ctx context.Context) func(consumer string) (lacking string) {
	actor := ActorOf(ctx)
	verb := actor.Permission[strings.LastIndex(actor.Permission, ":")+1:]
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

// CheckConsumer refuses an operation about an event of a consumer to a token that lacks a permission for it.
func CheckConsumer(ctx context.Context, consumer string) error {
	if needs := MissingForConsumer(ctx)(consumer); needs != "" {
		return Denied(needs)
	}
	return nil
}

// CheckEndpointConsumers refuses endpoints that would send commands to a caller that may not view them.
func CheckEndpointConsumers(ctx context.Context, consumers []string) error {
	if slices.Contains(consumers, command.BridgeConsumer) && !ActorOf(ctx).May(ViewCommands) {
		return Denied(ViewCommands)
	}
	return nil
}

// MissingPermission is the permission without which the actor sees no more than the state of a record; "" if it sees all.
func (a Actor) MissingPermission(view, consumer string) string {
	switch {
	case !a.May(view):
		return view
	case consumer == command.BridgeConsumer && !a.May(ViewCommands):
		return ViewCommands
	}
	return ""
}

// Redact strips the fields that the token may not view, since an action responds with its record.
func (a Actor) Redact(body any) any {
	switch b := body.(type) {
	case client.EventDetail:
		a.RedactEvent(&b)
		return b
	case client.EventEnqueued:
		if b.Existing { // else it is the token's own
			a.RedactEvent(&b.Record)
		}
		return b
	case client.CommandDetail:
		a.redactCommand(&b)
		return b
	case client.CommandEnqueued:
		if b.Existing {
			a.redactCommand(&b.Record)
		}
		return b
	case client.SagaDetail:
		if b.Withheld = a.MissingPermission(ViewSagas, ""); b.Withheld != "" {
			b.Cause, b.UndoError = "", ""
			for i := range b.Steps {
				b.Steps[i].Error = ""
			}
		}
		return b
	case client.WebhookEndpoint:
		a.redactEndpoint(&b)
		return b
	case client.WebhookEndpointList:
		for i := range b.Items {
			a.redactEndpoint(&b.Items[i])
		}
		return b
	case client.DeadLetter:
		a.redactDeadLetter(&b)
		return b
	case client.DeadLetterPage:
		for i := range b.Items {
			a.redactDeadLetter(&b.Items[i])
		}
		return b
	}
	return body
}

func (a Actor) RedactEvent(d *client.EventDetail) {
	if d.Withheld = a.MissingPermission(ViewEvents, d.Consumer); d.Withheld != "" {
		d.Payload, d.PayloadBase64, d.Headers, d.Attempts, d.Records, d.ErrorMessage = nil, "", nil, nil, nil, ""
	}
}

func (a Actor) redactCommand(d *client.CommandDetail) {
	if d.Withheld = a.MissingPermission(ViewCommands, ""); d.Withheld != "" {
		d.Payload, d.PayloadBase64, d.Headers, d.Attempts, d.ErrorMessage = nil, "", nil, nil, ""
	}
}

func (a Actor) redactDeadLetter(d *client.DeadLetter) {
	if d.Withheld = a.MissingPermission(ViewDeadLetters, d.Consumer); d.Withheld != "" {
		d.Payload, d.PayloadBase64, d.Headers, d.Attempts, d.ErrorMessage = nil, "", nil, nil, ""
	}
}

// RedactGroup removes the real errors that the token may not read.
func (a Actor) RedactGroup(g *client.FailureGroup) {
	if a.MissingPermission(ViewEvents, g.Consumer) == "" {
		return
	}
	g.SampleError = ""
	variants := render.OrZero(g.Variants)
	for i := range variants {
		variants[i].SampleError = ""
	}
}

// UnsearchableConsumer is the consumer whose errors the token may not read, or "". A search would reveal them by its hits.
func UnsearchableConsumer(ctx context.Context) string {
	if ActorOf(ctx).May(ViewCommands) {
		return ""
	}
	return command.BridgeConsumer
}

// CheckSearch refuses a bulk action's search to a token that may act on records, but not view them.
func CheckSearch(ctx context.Context, text, view string) error {
	if text != "" && !ActorOf(ctx).May(view) {
		return Denied(view)
	}
	return nil
}

// redactEndpoint hides from a tenant who else changed an endpoint: it may have been an operator.
func (a Actor) redactEndpoint(e *client.WebhookEndpoint) {
	if a.Token != nil && a.Token.Tenant != nil && e.UpdatedBy != a.Name {
		e.UpdatedBy = ""
	}
}
