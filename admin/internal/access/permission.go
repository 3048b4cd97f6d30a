package access

import (
	"context"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/engine/taps"
	"jetmesh/saga/command"
)

// A compensation command that is written in a transaction travels as an event of [command.BridgeConsumer]. An action on
// that event also affects the command, so it needs the permissions for both events and commands.

const (
	ViewEvents        = "outbox:event:view"
	ViewCommands      = "outbox:compensation-command:view"
	ViewDeadLetters   = "outbox:dead-letter:view"
	ViewSagas         = "outbox:saga:view"
	ViewEndpoints     = "outbox:webhook-endpoint:view"
	ViewRules         = "outbox:notification-rule:view"
	ViewSubscriptions = "outbox:subscription:view"
	ViewAudit         = "outbox:audit:view"
)

// CarriesCommands reports whether a consumer's events carry commands: it is the bridge's, or that of a tap on it.
func CarriesCommands(consumer string) bool {
	return consumer == command.BridgeConsumer || taps.IsConsumerOn(consumer, command.BridgeConsumer)
}

// Denied returns the 403 problem for a missing permission.
func Denied(permission string) *problem.Problem {
	return problem.New(403, problem.CodeDenied, "the token lacks the permission "+permission).
		WithHeader(fiber.HeaderWWWAuthenticate, `Bearer realm="jetmesh", error="insufficient_scope", scope="`+permission+`"`)
}

// MissingForConsumer returns a function that names the permission that the caller lacks to apply the current operation
// to a consumer's events. The function returns "" if none is missing.
func MissingForConsumer(ctx context.Context) func(consumer string) (lacking string) {
	actor := ActorOf(ctx)
	verb := actor.Permission[strings.LastIndex(actor.Permission, ":")+1:]
	if verb == "discard" {
		verb = "skip"
	}
	needs := "outbox:compensation-command:" + verb
	allowed, scope := actor.May(needs), ScopeOf(ctx)
	return func(consumer string) string {
		if !scope.Covers(consumer) {
			return scope.lacking(actor.Permission, consumer)
		}
		if allowed || !CarriesCommands(consumer) {
			return ""
		}
		return needs
	}
}

// CheckConsumer returns an error if the caller may not apply the current operation to a consumer's events.
func CheckConsumer(ctx context.Context, consumer string) error {
	if err := CheckScope(ctx, consumer); err != nil {
		return err
	}
	if needs := MissingForConsumer(ctx)(consumer); needs != "" {
		return Denied(needs)
	}
	return nil
}

// CheckEndpointConsumers returns an error if an endpoint with these consumers would receive commands, and the caller
// may not view commands.
func CheckEndpointConsumers(ctx context.Context, consumers []string) error {
	if slices.ContainsFunc(consumers, CarriesCommands) && !ActorOf(ctx).May(ViewCommands) {
		return Denied(ViewCommands)
	}
	return nil
}

// MissingPermission returns the permission that the actor lacks to view a record's content, or "" if none is missing.
// view is the view permission for the record's kind.
func (a Actor) MissingPermission(view, consumer string) string {
	switch {
	case !a.MayFor(view, consumer):
		return a.ScopeOf(view).lacking(view, consumer)
	case CarriesCommands(consumer) && !a.May(ViewCommands):
		return ViewCommands
	}
	return ""
}

// Redact removes from a response the fields that the actor may not view. An action responds with its record, but the
// permission to act does not include the permission to view.
func (a Actor) Redact(body any) any {
	switch b := body.(type) {
	case client.EventDetail:
		a.RedactEvent(&b)
		return b
	case client.EventEnqueued:
		if b.Existing { // a new record holds only data that the caller has just sent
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
		b.Withheld = a.MissingPermission(ViewSagas, "")
		if b.Withheld != "" {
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

// RedactEvent removes an event's payload, headers and errors if the actor may not view them.
func (a Actor) RedactEvent(d *client.EventDetail) {
	d.Withheld = a.MissingPermission(ViewEvents, d.Consumer)
	if d.Withheld != "" {
		d.Payload = nil
		d.PayloadBase64 = ""
		d.Headers = nil
		d.Attempts = nil
		d.Records = nil
		d.Tenant = ""
		d.ErrorMessage = ""
	}
}

func (a Actor) redactCommand(d *client.CommandDetail) {
	d.Withheld = a.MissingPermission(ViewCommands, "")
	if d.Withheld != "" {
		d.Payload = nil
		d.PayloadBase64 = ""
		d.Headers = nil
		d.Attempts = nil
		d.ErrorMessage = ""
	}
}

func (a Actor) redactDeadLetter(d *client.DeadLetter) {
	d.Withheld = a.MissingPermission(ViewDeadLetters, d.Consumer)
	if d.Withheld != "" {
		d.Payload = nil
		d.PayloadBase64 = ""
		d.Headers = nil
		d.Attempts = nil
		d.ErrorMessage = ""
	}
}

// RedactGroup removes a failure group's sample errors if the actor may not view its events.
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

// UnsearchableConsumer returns the consumer whose error texts the caller may not read, or "". Searches skip that
// consumer, because their results would reveal the texts.
func UnsearchableConsumer(ctx context.Context) string {
	if ActorOf(ctx).May(ViewCommands) {
		return ""
	}
	return command.BridgeConsumer
}

// CheckSearch returns an error if a bulk action filters by error text or tenant, and the caller lacks the permission view.
func CheckSearch(ctx context.Context, text, view string) error {
	if text != "" && !ActorOf(ctx).MayFor(view, ScopeOf(ctx)...) {
		return Denied(view)
	}
	return nil
}

// redactEndpoint hides UpdatedBy from a tenant unless it is the tenant's own name, because it could name an operator.
func (a Actor) redactEndpoint(e *client.WebhookEndpoint) {
	if a.Tenant() != nil && e.UpdatedBy != a.Name {
		e.UpdatedBy = ""
	}
}
