package outbox

import (
	"errors"
	"fmt"

	"jetmesh/mesh"
)

// A TakenError reports that [Write] did not write an event, because an event for another consumer or of another type
// has its idempotency key. The transaction stays usable. If the event is needed, write it with its own key.
type TakenError struct {
	Event mesh.Event // the event that was not written
	Row   Row        // the existing event with the same key or id
}

func (e *TakenError) Error() string {
	what, remedy := fmt.Sprintf("idempotency key %q", e.Event.IdempotencyKey), ": give each event a key of its own, with the consumer and the type in it"
	if e.Event.IdempotencyKey == "" || e.Event.IdempotencyKey != e.Row.IdempotencyKey {
		what, remedy = "id "+e.Event.ID, ": leave the id out, and the event gets a new one"
	}
	return fmt.Sprintf("outbox: the event for consumer %s, type %s, was not written: its %s belongs to an event for consumer %s, type %s%s",
		e.Event.Consumer, e.Event.Type, what, e.Row.Consumer, e.Row.Type, remedy)
}

// takenErrors returns a joined [*TakenError] for each event whose key belongs to a different consumer or type.
func takenErrors(events []mesh.Event, written []Written) error {
	var errs []error
	for i, w := range written {
		if w.Existed && (w.Row.Consumer != events[i].Consumer || w.Row.Type != events[i].Type) {
			errs = append(errs, &TakenError{Event: events[i], Row: w.Row})
		}
	}
	return errors.Join(errs...)
}
