package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/outbox/inbox"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// writeInput holds the events of one call, completed and checked.
type writeInput struct {
	to        *insertTarget
	events    []mesh.Event
	headers   []string              // each event's value for column headers
	largest   int                   // the max_payload that the largest event needs
	indexByID map[string]int        // index into events; nil for a single event
	spans     []trace.Span          // the events' spans; empty without tracing
	debounces map[int]mesh.Debounce // by index into events
	shared    *lineage.TxTrace      // nil until an event needs it

	relayAsleep bool // the insert has found the relay asleep, and has not woken it
}

// indexOf finds an event by its id.
func (in *writeInput) indexOf(id string) (i int, found bool) {
	i = in.indexByID[id]
	return i, in.events[i].ID == id
}

// prepare completes and checks the events.
func prepare(ctx context.Context, tx any, to *insertTarget, fromContext travel.List, events []mesh.Event) (*writeInput, error) {
	in := &writeInput{to: to, events: slices.Clone(events), headers: make([]string, len(events))}
	if len(events) > 1 {
		in.indexByID = make(map[string]int, len(events))
	}
	var errs []error
	for i := range events {
		e := &in.events[i]
		fromContext.Fill(ctx, e) // first, because the default key of a debounce has the tenant
		debounceErr := in.takeDebounce(i)
		if !to.keepsOwnHeaders {
			e.Headers = store.WithoutOwnHeaders(e.Headers)
		}
		store.WarnOfTenantHeader(ctx, e)
		if e.ID == "" && e.IdempotencyKey == "" && !flowstate.IsOwn(e.Type, e.Headers) {
			inbox.NoteKeyless(ctx)
		}
		if e.ID == "" {
			id, err := uuid.NewV7()
			if err != nil {
				return nil, fmt.Errorf("outbox: make an event id: %w", err)
			}
			e.ID = id.String()
		}
		in.trace(ctx, tx, e)
		inbox.NoteWrite(ctx)
		e.Time = e.Time.Truncate(time.Microsecond) // Postgres stores microseconds
		sent, err := to.delivered(e)
		if err == nil {
			err = cmp.Or(debounceErr, sent.Validate())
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
			e.ContentType = mesh.DefaultContentType
			sent.ContentType = mesh.DefaultContentType
		}
		if e.MaxAttempts != 0 {
			sent.MaxRetries = e.MaxAttempts
			e.MaxRetries = e.MaxAttempts
			e.MaxAttempts = 0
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
