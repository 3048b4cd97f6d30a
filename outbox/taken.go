package outbox

import (
	"errors"
	"fmt"

	"jetmesh/mesh"
)

// A TakenError is an event that [Write] did not write, since its idempotency key belongs to an
// event for another consumer or of another type: it would never be delivered. The transaction
// stays usable. If the event is needed, write it with a key of its own.
type TakenError struct {
	Event mesh.Event // that was not written
	Row   Row        // the event that has its key, or its id
}

func (e *TakenError) Error() string {
	what, remedy := fmt.Sprintf("idempotency key %q", e.Event.IdempotencyKey), ": give each event a key of its own, with the consumer and the type in it"
	if e.Event.IdempotencyKey == "" || e.Event.IdempotencyKey != e.Row.IdempotencyKey {
		what, remedy = "id "+e.Event.ID, ": leave the id out, and the event gets a new one"
	}
	return fmt.Sprintf("outbox: the event for consumer %s, type %s, was not written: its %s belongs to an event for consumer %s, type %s%s",
		e.Event.Consumer, e.Event.Type, what, e.Row.Consumer, e.Row.Type, remedy)
}

// takenErrors joins the errors of events whose key belongs to others.
func takenErrors(events []mesh.Event, written []Written) error {
	var errs []error
	for i, w := range written {
		if w.Existed && (w.Row.Consumer != events[i].Consumer || w.Row.Type != events[i].Type) {
			errs = append(errs, &TakenError{Event: events[i], Row: w.Row})
		}
	}
	return errors.Join(errs...)
}
