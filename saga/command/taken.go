package command

import (
	"fmt"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A takenError is both a [mesh.FieldError] and an [outbox.TakenError].
type takenError struct {
	field mesh.FieldError
	taken outbox.TakenError
}

func (e *takenError) Error() string   { return "command: refused: " + e.field.Error() }
func (e *takenError) Unwrap() []error { return []error{&e.field, &e.taken} }

// checkKey returns an error if stored, which has c's key or id, is of another consumer, type, aggregate or tenant.
func (c *Command) checkKey(stored *Command) error {
	taken := outbox.TakenError{Event: c.event(), Row: outbox.Row(outbox.Row{Event: stored.event(), CreatedAt: stored.CreatedAt})}
	var whose, remedy string
	switch {
	case action.SameTarget(&taken.Event, &taken.Row.Event):
		return nil
	case c.Consumer != stored.Consumer || c.Type != stored.Type:
		whose = fmt.Sprintf("a command for subscriber %s, type %s", stored.Consumer, stored.Type)
		remedy = "give each command a key of its own, with the subscriber and the type in it"
	case tenant.Differ(tenant.Of(c.Headers), tenant.Of(stored.Headers)):
		whose = "a command of another tenant"
		remedy = "put the tenant into the key"
	default:
		whose = "command " + stored.ID + " of another aggregate"
		remedy = "put the aggregate into the key"
	}
	field, value := "idempotencyKey", c.IdempotencyKey
	if value == "" {
		field, value = "id", c.ID
		remedy = "leave the id out, and the command gets a new one"
	}
	err := &takenError{mesh.FieldError{Field: field, Reason: fmt.Sprintf("%q belongs to %s: %s", value, whose, remedy)}, taken}
	if c.Consumer != stored.Consumer || c.Type != stored.Type {
		return err
	}
	return action.Taken(err)
}
