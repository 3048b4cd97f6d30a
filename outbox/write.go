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

	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// Written is the result of [Write] for one event.
type Written struct {
	// Row is the event as it stands in the outbox.
	Row Row
	// Existed: an event with this idempotency key (or id) was there already. Row is that event, and nothing was
	// written.
	Existed bool
	// Differs: the event that existed has another payload, content type, consumer, type or
	// aggregate than the one given.
	Differs bool
}

// Write adds an event to the outbox in the caller's transaction: it is published if, and
// only if, the transaction commits. One round trip; one more when the event existed.
//
// An invalid event is reported before anything is written, as [mesh.FieldError]s and [mesh.KeyError]s joined, and leaves the
// transaction usable. An idempotency key that is known already is no error, see [Written], unless it belongs to an event for
// another consumer or of another type: then a [*TakenError] comes beside the result. A concurrent transaction that wrote the
// same key is waited for. (In a repeatable-read or serializable transaction, which cannot see that other event, Postgres
// reports a serialization failure instead, to be retried as always.)
//
// A key is known for as long as its row is there: a row that is settled is purged after
// [RelayConfig].Retention, and its key then makes a new event.
//
// An event with a NotBefore waits outside the outbox until then, see [ListScheduled], [Reschedule] and [Cancel].
//
// The event's trace id is its own, else the context's, else a new one, see [mesh.Event.Trace].
//
// Write wakes a sleeping relay with NOTIFY, after which Postgres refuses PREPARE TRANSACTION. In such a transaction run
// `set local jetmesh.notify = off` first: the relay then finds the event within its poll interval.
//
// [WriteSQL] is Write for a transaction of database/sql.
func Write(ctx context.Context, tx pgx.Tx, event mesh.Event) (Written, error) {
	return DefaultSchema.Write(ctx, tx, event)
}

// WriteMany is [Write] for several events, in one round trip: all of them, or none if one is
// invalid; with [*TakenError]s all but those. They are published in the order given, as far as no publish must be repeated. Transactions
// that write the same keys in opposite order can deadlock, as with any unique column.
//
// Roll back after an error that is no [mesh.FieldError], [mesh.KeyError] or [*TakenError]: some events may have been written.
func WriteMany(ctx context.Context, tx pgx.Tx, events []mesh.Event) ([]Written, error) {
	return DefaultSchema.WriteMany(ctx, tx, events)
}

// Write is [Write] for this schema.
func (s Schema) Write(ctx context.Context, tx pgx.Tx, event mesh.Event) (Written, error) {
	written, err := s.WriteMany(ctx, tx, []mesh.Event{event})
	return singleResult(written), err
}

// singleResult is the result of the one event of a call; it has none if the event was refused.
func singleResult(written []Written) Written {
	if len(written) == 0 {
		return Written{}
	}
	return written[0]
}

// WriteMany is [WriteMany] for this schema.
func (s Schema) WriteMany(ctx context.Context, tx pgx.Tx, events []mesh.Event) ([]Written, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	if len(events) == 0 {
		return nil, nil
	}
	in, err := prepare(ctx, events)
	if err != nil {
		return nil, err
	}
	owned, quiet := tx.(*ownedTx) // whoever opened it wakes the relay after the commit
	if quiet && !slices.Contains(*owned.wrote, s) {
		*owned.wrote = append(*owned.wrote, s)
	}
	return s.write(ctx, pgxTx{tx}, in, !quiet)
}

// input holds the events of one call, completed and checked.
type input struct {
	events    []mesh.Event
	headers   []string       // the column of each event
	largest   int            // the max_payload that the largest event needs
	indexByID map[string]int // in events, by id; nil for a single event
	spans     []trace.Span   // of the events; none without tracing
}

// indexOf finds an event by its id.
func (in *input) indexOf(id string) (i int, found bool) {
	i = in.indexByID[id]
	return i, in.events[i].ID == id
}

// prepare completes and checks the events.
func prepare(ctx context.Context, events []mesh.Event) (*input, error) {
	in := &input{events: slices.Clone(events), headers: make([]string, len(events))}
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
		in.trace(ctx, e)
		e.Time = e.Time.Truncate(time.Microsecond) // as Postgres keeps it
		err := e.Validate()
		if err == nil {
			err = e.CheckSize(maxMessage)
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
			e.ContentType = mesh.DefaultContentType
		}
		if in.headers[i], err = store.HeadersColumn(e); err != nil {
			return nil, err
		}
		if e.Payload == nil {
			e.Payload = []byte{}
		}
		in.largest = max(in.largest, e.NeededMaxPayload())
	}
	if err := errors.Join(errs...); err != nil {
		err = fmt.Errorf("outbox: event refused: %w", err)
		in.endSpans(err)
		return nil, err
	}
	return in, nil
}

// maxMessage bounds an event before Postgres sees it: no NATS server takes more than 64 MiB.
const maxMessage = 64 << 20

func checkSizes(events []mesh.Event, maxPayload int) error {
	var errs []error
	for i := range events {
		if err := events[i].CheckSize(maxPayload); err != nil {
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
