package outbox

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/engine/taptypes"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/generation"
	"jetmesh/outbox/internal/inbox"
	"jetmesh/outbox/internal/store"
)

func (o Operator) floors() *kv.Bucket {
	return kv.Open(o.Mesh.JetStream(), o.Mesh.Names.FloorsBucket())
}

// unhandledSpansWithin lists the time spans in which a tap skipped events for lack of a handler, if they are due for a
// refill and lie within the given range. It covers all outboxes.
func unhandledSpansWithin(t taptypes.Types, consumer string, from, to time.Time, types []string) []taptypes.Span {
	return slices.DeleteFunc(t.Due(), func(s taptypes.Span) bool {
		return s.Consumer != consumer || len(types) > 0 && !slices.Contains(types, s.Type) || s.Since.Before(from) || s.Until.After(to)
	})
}

// closeRefilled removes the records of a tap's missed events that a complete refill has covered: those trimmed from the
// stream, and those skipped for lack of a handler. before is the tap's state when the refill began: types that had no
// handler then were skipped again, so their records stay.
func (o checkedOperator) closeRefilled(ctx context.Context, tap, consumer string, from, to time.Time, opts RefillOptions, before taptypes.Types) error {
	if opts.AggregateType+opts.AggregateID != "" {
		return nil
	}
	if len(opts.Types) == 0 {
		if err := meshaccess.Engine(o.Mesh).Registry.MarkRefilled(ctx, tap, consumer, from, to); err != nil {
			return err
		}
	}
	spans := unhandledSpansWithin(before, consumer, from, to, opts.Types)
	if len(spans) == 0 {
		return nil
	}
	ids, err := o.schema().Sources(ctx, o.db())
	if err != nil {
		return err
	}
	return taptypes.RemoveSpans(ctx, o.floors(), tap, slices.DeleteFunc(spans, func(s taptypes.Span) bool { return s.Source != "" && !ids.Owns(s.Source) }))
}

// DismissPassed declares that a tap does not need the events that it passed over before it had a handler for them, so
// that jetmesh doctor stops advising their refill. It applies to the events of all outboxes; without types, to all
// types. It returns the number of records removed, one for each type and outbox, and does not use the database.
func (o Operator) DismissPassed(ctx context.Context, tap, consumer string, from, to time.Time, types ...string) (int, error) {
	if _, err := o.Mesh.Subscription(ctx, tap); err != nil {
		return 0, err
	}
	t, err := taptypes.Current(ctx, o.floors(), tap, o.Mesh.Now())
	if err != nil {
		return 0, err
	}
	spans := unhandledSpansWithin(t, consumer, from, to, types)
	if err := taptypes.RemoveSpans(ctx, o.floors(), tap, spans); err != nil {
		return 0, err
	}
	return len(spans), nil
}

// setTapGenerations sets each event's generation for a tap. It counts the events for which the tap's failure record
// will supply the outcome, so that the handler does not run.
func (o Operator) setTapGenerations(ctx context.Context, tap string, batch []Row, opts RefillOptions) (recorded int, err error) {
	ids := make([]string, len(batch))
	for i := range batch {
		ids[i] = batch[i].ID
		batch[i].Generation = 0
	}
	if !opts.ForgetNotes && !opts.CountIgnored {
		return 0, nil
	}
	records, err := meshaccess.Engine(o.Mesh).Ledger.Records(ctx, tap, ids)
	if err != nil {
		return 0, err
	}
	for i, r := range records {
		if batch[i].Purged() {
			continue
		}
		next, final := generation.ForTapRefill(r.Record, opts.ForgetNotes)
		batch[i].Generation = next
		if final && opts.CountIgnored {
			recorded++
		}
	}
	return recorded, nil
}

// requireNotes returns an error if the inbox records no event as handled by the tap. The tap then probably uses another
// inbox, and the refill would have no effect.
func (d Database) requireNotes(ctx context.Context, tap string) error {
	var found bool
	err := d.db().QueryRow(ctx, d.Schema.SQL(`select exists (select from {{schema}}.inbox where subscription = $1)`), tap).Scan(&found)
	if err != nil {
		return fmt.Errorf("outbox: read the inbox in %s: %w", d.name(), err)
	}
	if !found {
		return &mesh.FieldError{Field: "forgetNotes", Reason: fmt.Sprintf(
			"finds no inbox note of %s in %s: name the database of its transactional handlers (%s), or refill without %s",
			tap, d.name(), setting.Name("RefillOptions.Inbox", "--inbox-url"), setting.Name("ForgetNotes", "--forget-notes"))}
	}
	return nil
}

const countInboxRows = `
select count(*) from {{schema}}.inbox i join unnest($3::text[], $4::text[]) as u (event_type, key) using (event_type, key)
where i.subscription = $1 and i.consumer = $2`

// countInboxRows counts the events that a subscription's [Handle] handlers will skip.
func (d Database) countNotes(ctx context.Context, subscription, consumer string, events []mesh.Event) (n int, err error) {
	types, keys := make([]string, len(events)), make([]string, len(events))
	for i := range events {
		types[i] = events[i].Type
		keys[i] = inbox.Key(&events[i])
	}
	err = d.db().QueryRow(ctx, d.Schema.SQL(countInboxRows), subscription, consumer, types, keys).Scan(&n)
	if err != nil && store.SQLState(err) != pgerrcode.InsufficientPrivilege { // a refill must work without access to the inbox
		return 0, fmt.Errorf("outbox: read the inbox in %s: %w", d.name(), err)
	}
	return n, nil
}
