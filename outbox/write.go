package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// Written is the result of [Client.Write] for one event.
type Written struct {
	// Row is the event as stored in the outbox.
	Row Row
	// Existed reports that an event with this idempotency key or id was already there. Row is that event, and nothing
	// was written.
	Existed bool
	// Differs reports that the existing event has a different payload, content type, consumer, type, aggregate or tenant.
	Differs bool
	// Replaced reports that a debounced event has replaced the one that waited under its key. Row has that event's id.
	Replaced bool
}

// Write adds events to the outbox in the caller's transaction, each for its consumer. They are delivered if, and only
// if, the transaction commits. They are sent in the given order, unless one must be sent again. Write takes one round
// trip, and one more if an event existed. Make an event with [mesh.Route.New], or by hand.
//
// If any event is invalid, Write returns joined [mesh.FieldError] and [mesh.KeyError] values and writes none. The
// transaction stays usable after those, and after a [*TakenError]. Roll back after any other error.
//
// A known idempotency key is not an error; see [Written]. But if the key belongs to an event of another consumer,
// type, aggregate or tenant, Write returns its results together with a [*TakenError]. If a concurrent transaction has written
// the same key, Write waits for it, so two that write the same keys in opposite order can deadlock. In a repeatable-read
// or serializable transaction, Postgres reports a serialization failure instead; retry it as usual. A key is known for as
// long as its row exists. A settled row is purged after [RelayConfig].Retention, and its key then makes a new event.
//
// An event with a NotBefore waits outside the outbox until that time; see [ListScheduled], [Client.Reschedule] and
// [Client.Cancel]. So does an event with a [mesh.Debounce], which takes a round trip of its own.
//
// An event without a trace id gets the context's, or else a new one that the transaction's events share. With a
// handler's context, the event records the handled event as its cause; see [mesh.Event.Trace].
// A handler may pass on its event's headers: those that the mesh has added are left out. See also
// [Client.WithContextHeaders].
//
// Write wakes a sleeping relay with NOTIFY, after which Postgres refuses PREPARE TRANSACTION. In such a transaction run
// `set local jetmesh.notify = off` first: the relay then finds the event within its poll interval.
func (c Client[Tx]) Write(ctx context.Context, tx Tx, events ...mesh.Event) ([]Written, error) {
	return c.writeTo(ctx, tx, outboxTarget, events)
}

func (c Client[Tx]) writeTo(ctx context.Context, tx Tx, to *insertTarget, events []mesh.Event) ([]Written, error) {
	if len(events) == 0 {
		return nil, c.schema.Check()
	}
	conn, err := c.conn(tx)
	if err != nil {
		return nil, err
	}
	ctx = c.advised(ctx)
	in, err := prepare(ctx, conn.identity, to, c.headers, events)
	if err != nil {
		return nil, err
	}
	owned, quiet := conn.identity.(*ownedTx) // InTx wakes the relay after the commit, so do not notify here
	began := time.Now()
	written, err := c.schema.write(ctx, conn.driver, in, !quiet)
	if quiet && slices.ContainsFunc(written, func(w Written) bool { return !w.Existed && w.Row.Status == StatusPending }) {
		owned.wakeUps.add(wakeUp{c.schema, to.notice, in.relayAsleep, began})
	}
	return written, err
}

// A TakenError reports that an event or a command was not stored, because one of another consumer, type, aggregate or
// tenant has its idempotency key or id. The call's other events are stored, and the transaction stays usable. If the
// event is needed, give it its own key.
type TakenError struct {
	Event mesh.Event // the event that was not written
	Row   Row        // the existing event with the same key or id
}

func (e *TakenError) Error() string {
	event, row := &e.Event, &e.Row
	what := fmt.Sprintf("idempotency key %q", event.IdempotencyKey)
	advise := func(remedy string) string { return remedy }
	if event.IdempotencyKey == "" || event.IdempotencyKey != row.IdempotencyKey {
		what = "id " + event.ID
		advise = func(string) string { return "leave the id out, and the event gets a new one" }
	}
	switch {
	case tenant.Differ(tenant.Of(event.Headers), tenant.Of(row.Headers)):
		return fmt.Sprintf("outbox: the event of type %s was not stored: its %s belongs to an event of another tenant: %s",
			event.Type, what, advise("put the tenant into the key"))
	case event.Consumer == row.Consumer && event.Type == row.Type: // the aggregate stays unnamed: it may be another customer's
		return fmt.Sprintf("outbox: the event of type %s was not stored: its %s belongs to event %s of another aggregate: %s",
			event.Type, what, row.ID, advise("put the aggregate into the key"))
	case event.Consumer == "":
		return fmt.Sprintf("outbox: the event of type %s was not published: its %s belongs to an event of type %s: %s",
			event.Type, what, row.Type, advise("give each event a key of its own, with the type in it"))
	}
	return fmt.Sprintf("outbox: the event for consumer %s, type %s, was not written: its %s belongs to an event for consumer %s, type %s: %s",
		event.Consumer, event.Type, what, row.Consumer, row.Type, advise("give each event a key of its own, with the consumer and the type in it"))
}

// takenErrors returns a joined [*TakenError] for each event whose key belongs to another action.
func takenErrors(events []mesh.Event, written []Written) error {
	var errs []error
	for i, w := range written {
		switch e := &events[i]; {
		case !w.Existed || action.SameTarget(e, &w.Row.Event):
		case e.Consumer == w.Row.Consumer && e.Type == w.Row.Type:
			errs = append(errs, action.Taken(&TakenError{Event: *e, Row: w.Row}))
		default:
			errs = append(errs, &TakenError{Event: *e, Row: w.Row})
		}
	}
	return errors.Join(errs...)
}
