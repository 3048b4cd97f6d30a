package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/lineage"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// Written is the result of [Write] for one event.
type Written struct {
	// Row is the event as stored in the outbox.
	Row Row
	// Existed reports that an event with this idempotency key or id was already there. Row is that event, and nothing
	// was written.
	Existed bool
	// Differs reports that the existing event has a different payload, content type, consumer, type or aggregate.
	Differs bool
}

// Write adds an event to the outbox in the caller's transaction. The event is published if, and only if, the
// transaction commits. Write takes one round trip, and one more if the event existed.
//
// For an invalid event, Write returns joined [mesh.FieldError]s and [mesh.KeyError]s before it writes anything, and the
// transaction stays usable.
//
// A known idempotency key is not an error; see [Written]. But if the key belongs to an event for another consumer or of
// another type, Write also returns a [*TakenError]. If a concurrent transaction has written the same key, Write waits
// for it. In a repeatable-read or serializable transaction, Postgres reports a serialization failure instead; retry it
// as usual. A key is known for as long as its row exists. A settled row is purged after [RelayConfig].Retention, and
// its key then makes a new event.
//
// An event with a NotBefore waits outside the outbox until that time; see [ListScheduled], [Reschedule] and [Cancel].
//
// An event without a trace id gets the context's, or else a new one that the transaction's events share. With a
// handler's context, the event records the handled event as its cause; see [mesh.Event.Trace].
//
// Write wakes a sleeping relay with NOTIFY, after which Postgres refuses PREPARE TRANSACTION. In such a transaction run
// `set local jetmesh.notify = off` first: the relay then finds the event within its poll interval.
//
// [WriteSQL] is Write for a *sql.Tx, and [WriteEventsSQL] for the transactions of GORM, bun and ent.
func Write(ctx context.Context, tx pgx.Tx, event mesh.Event) (Written, error) {
	return DefaultSchema.Write(ctx, tx, event)
}

// WriteMany is [Write] for several events, in one round trip. If any event is invalid, it writes none. If it returns
// [*TakenError]s, it has written all other events. The events are published in the given order, unless a publish must
// be repeated. Transactions that write the same keys in opposite order can deadlock, as with any unique column.
//
// Roll back after any error other than a [mesh.FieldError], [mesh.KeyError] or [*TakenError], because some events may
// have been written.
func WriteMany(ctx context.Context, tx pgx.Tx, events []mesh.Event) ([]Written, error) {
	return DefaultSchema.WriteMany(ctx, tx, events)
}

// Write is [Write] for this schema.
func (s Schema) Write(ctx context.Context, tx pgx.Tx, event mesh.Event) (Written, error) {
	written, err := s.WriteMany(ctx, tx, []mesh.Event{event})
	return singleResult(written), err
}

// singleResult returns the result of a call with one event, or the zero value if the event was refused.
func singleResult(written []Written) Written {
	if len(written) == 0 {
		return Written{}
	}
	return written[0]
}

// WriteMany is [WriteMany] for this schema.
func (s Schema) WriteMany(ctx context.Context, tx pgx.Tx, events []mesh.Event) ([]Written, error) {
	return s.writePgx(ctx, tx, outboxTarget, events)
}

func (s Schema) writePgx(ctx context.Context, tx pgx.Tx, to *insertTarget, events []mesh.Event) ([]Written, error) {
	in, err := s.prepare(ctx, tx, to, events)
	if in == nil {
		return nil, err
	}
	owned, quiet := tx.(*ownedTx) // InTx wakes the relay after the commit, so do not notify here
	if w := (wakeUp{s, to.notice}); quiet && !slices.Contains(*owned.wrote, w) {
		*owned.wrote = append(*owned.wrote, w)
	}
	return s.write(ctx, pgxTx{anydriver.PgxQuerier{DB: tx}}, in, !quiet)
}

// writeInput holds the events of one call, completed and checked.
type writeInput struct {
	to        *insertTarget
	events    []mesh.Event
	headers   []string         // each event's value for column headers
	largest   int              // the max_payload that the largest event needs
	indexByID map[string]int   // index into events; nil for a single event
	spans     []trace.Span     // the events' spans; empty without tracing
	shared    *lineage.TxTrace // nil until an event needs it
}

// indexOf finds an event by its id.
func (in *writeInput) indexOf(id string) (i int, found bool) {
	i = in.indexByID[id]
	return i, in.events[i].ID == id
}

// prepare completes and checks the events. It returns no input if there are no events.
func (s Schema) prepare(ctx context.Context, tx any, to *insertTarget, events []mesh.Event) (*writeInput, error) {
	if err := s.Check(); err != nil || len(events) == 0 {
		return nil, err
	}
	in := &writeInput{to: to, events: slices.Clone(events), headers: make([]string, len(events))}
	if len(events) > 1 {
		in.indexByID = make(map[string]int, len(events))
	}
	var errs []error
	for i := range events {
		e := &in.events[i]
		if e.ID == "" {
			id, err := uuid.NewV7()
			if err != nil {
				return nil, fmt.Errorf("outbox: make an event id: %w", err)
			}
			e.ID = id.String()
		}
		in.trace(ctx, tx, e)
		e.Time = e.Time.Truncate(time.Microsecond) // Postgres stores microseconds
		sent, err := to.delivered(e)
		if err == nil {
			err = sent.Validate()
		}
		if err == nil {
			err = sent.CheckSize(maxMessageBytes)
		}
		if _, seen := in.indexByID[e.ID]; seen {
			err = &mesh.FieldError{Field: "id", Reason: "appears twice in one call: " + e.ID}
		} else if in.indexByID != nil {
			in.indexByID[e.ID] = i
		}
		if err != nil {
			if len(events) > 1 {
				err = fmt.Errorf("event %d of %d: %w", i+1, len(events), err)
			}
			errs = append(errs, err)
			continue
		}
		if e.ContentType == "" {
			e.ContentType, sent.ContentType = mesh.DefaultContentType, mesh.DefaultContentType
		}
		if in.headers[i], err = store.HeadersColumn(e); err != nil {
			return nil, err
		}
		if e.Payload == nil {
			e.Payload = []byte{}
		}
		in.largest = max(in.largest, sent.NeededMaxPayload())
	}
	if err := errors.Join(errs...); err != nil {
		err = fmt.Errorf("outbox: event refused: %w", err)
		in.endSpans(err)
		return nil, err
	}
	return in, nil
}

// maxMessageBytes bounds an event's size before it is sent to Postgres. No NATS server accepts more than 64 MiB.
const maxMessageBytes = 64 << 20

func checkSizes(in *writeInput, maxPayload int) error {
	events := in.events
	var errs []error
	for i := range events {
		sent, _ := in.to.delivered(&events[i]) // prepare has already reported any error of this call
		if err := sent.CheckSize(maxPayload); err != nil {
			if len(events) > 1 {
				err = fmt.Errorf("event %d of %d: %w", i+1, len(events), err)
			}
			errs = append(errs, err)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("outbox: event refused: %w", err)
	}
	return nil
}

// A TakenError reports that [Write] did not write an event, because an event for another consumer or of another type
// has its idempotency key. [PublishEvents] returns it if a published event of another type has the key. The transaction
// stays usable. If the event is needed, give it its own key.
type TakenError struct {
	Event mesh.Event // the event that was not written
	Row   Row        // the existing event with the same key or id
}

func (e *TakenError) Error() string {
	what, remedy := fmt.Sprintf("idempotency key %q", e.Event.IdempotencyKey), ": give each event a key of its own, with the consumer and the type in it"
	published := e.Event.Consumer == ""
	if published {
		remedy = ": give each event a key of its own, with the type in it"
	}
	if e.Event.IdempotencyKey == "" || e.Event.IdempotencyKey != e.Row.IdempotencyKey {
		what, remedy = "id "+e.Event.ID, ": leave the id out, and the event gets a new one"
	}
	if published {
		return fmt.Sprintf("outbox: the event of type %s was not published: its %s belongs to an event of type %s%s", e.Event.Type, what, e.Row.Type, remedy)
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
