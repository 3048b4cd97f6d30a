package flow

import (
	"context"
	"encoding/json"
	"fmt"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Runner starts, moves on and reads the flows of one definition. It keeps them in the database and schema of its
// client, whose transactions have the type Tx. Make one with [New].
type Runner[S, Tx any] struct {
	Outbox     outbox.Client[Tx]
	Definition Definition[S]

	// Done runs after the last step, and Undone after the last undo, in the transaction that finishes the flow. Both
	// are optional, and time out after 30 s. After an error the transaction is rolled back and retried; see
	// [Definition].MaxAttempts. Set them before you call [Runner.Subscription].
	Done, Undone func(ctx context.Context, tx Tx, f Flow[S]) error
	// Late runs for each message that the flow's result does not account for: an awaited event that took no step or
	// whose step has [AwaitStep.UndoInLate], or the success of a request that no undo covers. It runs in the same way as
	// Done and Undone, and after them. If Late is nil, such a flow is flagged for an operator, and not purged.
	Late func(ctx context.Context, tx Tx, f Flow[S], late Late) error
}

// New returns the runner of a definition.
func New[S, Tx any](box outbox.Client[Tx], def Definition[S]) Runner[S, Tx] {
	return Runner[S, Tx]{Outbox: box, Definition: def}
}

func open[Tx any](box outbox.Client[Tx], tx Tx) (flowstore.Tx, error) {
	t, err := flowstore.Open(box, tx)
	if err != nil {
		return t, fmt.Errorf("flow: %w", err)
	}
	return t, nil
}

// Start begins a flow in the caller's transaction: it stores the flow, its first request and its deadline. The flow
// runs if, and only if, the transaction commits. id is the aggregate id of its requests and of the events that it
// awaits: 1 to 255 bytes without control characters. The header "tenant" is no part of it, so id must be unique among all
// tenants. Start takes three round trips, and up to six in a handler. It calls the functions
// of the first step, and may call those of later steps; see [Step].
//
// In a handler, pass the handler's context. The flow then gets the awaited events since the handler's own event, for up
// to a day. If that event is older, the flow is flagged if it is undone before an [Await] is done.
// The context also gives the flow its former step keys if the handler runs again after a restore, so that participants do no
// step twice.
//
// If the id is taken, Start changes nothing and returns [ErrExists]. It waits for a concurrent transaction that has
// started the same id. If the flow with the id has another tenant than the context, it returns a [mesh.FieldError]
// instead, as do Cancel and Get.
//
// In the run of a clash of keys, the flow replaces an earlier one with the id that has finished, of any tenant. If that
// is unfinished or flagged, Start returns a permanent error: return it, and the event is a clash again.
//
// The flow has the context's trace id, or else the one that the transaction's events share. It keeps the context's
// headers that the client lists, for every request and undo, and for the context of Done, Undone and Late.
func (r Runner[S, Tx]) Start(ctx context.Context, tx Tx, id string, data S) error {
	t, err := open(r.Outbox, tx)
	if err != nil {
		return err
	}
	def, err := r.Definition.compile()
	if err != nil {
		return err
	}
	failed := func(err error) error { return fmt.Errorf("flow: start %s %.80q: %w", def.Name, id, err) }
	encoded, err := json.Marshal(&data)
	if err == nil {
		_, err = decodeData[S](encoded) // every later step reads it back
	}
	if err != nil {
		return failed(err)
	}
	ctx = r.Outbox.Core().Advised(ctx)
	warnOfMissingUnits(ctx, def)
	warnOfLoss(ctx, def.Name, &data)
	// This event is never written. It validates the aggregate, and finds the trace id and the headers that the flow's
	// events share.
	e := mesh.Event{Consumer: "any", Type: "flow.start", AggregateType: def.AggregateType, AggregateID: id, Payload: encoded}
	ctx = t.Traced(ctx)
	r.Outbox.Core().ContextHeaders().Fill(ctx, &e)
	e.Trace(ctx)
	if err := e.Validate(); err != nil {
		return failed(err)
	}
	opening, err := t.Opening(ctx)
	if err != nil {
		return err
	}
	if err := freeIDForClash(ctx, t, def.Name, id); err != nil {
		return err
	}
	f := flowstate.Flow{Definition: def.Name, AggregateID: id, TraceID: e.TraceID, Headers: e.Headers, Data: encoded, BeganAt: opening.Began}
	if f.ID, err = newID(ctx, t, &f, opening); err != nil {
		return err
	}
	if err := beginAtCause(ctx, t, def, &f, opening.Now); err != nil {
		return err
	}
	result, err := flowstate.Start(def, f, opening.Now)
	if err != nil {
		return failed(err)
	}
	inserted, err := t.Insert(ctx, result)
	if err == nil && !inserted {
		inserted, err = replaceLost(ctx, t, def, f, opening.Now)
	}
	if err == nil && !inserted {
		return whyTaken(ctx, t, def.Name, id, travel.Tenant(ctx))
	}
	warnOfDistantDeadline(ctx, &result.Flow)
	return err
}

// Cancel undoes a flow if the caller's transaction commits, as when a customer cancels an order. Undone follows once the
// steps are undone, with the reason in the flow's Cause.
//
// It returns nil if the flow is being undone already, or is undone. It returns [ErrTooLate] if the flow is done, past its
// [NoReturn], was closed by an operator, or would have to undo a step that is older than BarrierRetention. It returns
// [ErrNotFound] if there is no flow. The transaction then stays usable.
//
// Cancel locks the flow. Call it before you change rows that Done, Undone or Late change, or the two can deadlock.
func (r Runner[S, Tx]) Cancel(ctx context.Context, tx Tx, id, reason string) error {
	t, err := open(r.Outbox, tx)
	if err != nil {
		return err
	}
	row, err := t.Lock(ctx, r.Definition.Name, id)
	if err == nil {
		err = checkTenant(&row.Flow, travel.Tenant(ctx))
	}
	if err != nil || row.Cause != nil && row.State != flowstate.Resolved {
		return err
	}
	if err := row.Allows(flowstate.ActionCancel); err != nil {
		return fmt.Errorf("%w: %s %q: %v", ErrTooLate, r.Definition.Name, id, err)
	}
	if step := row.TooOldToUndo(row.Now); step != "" {
		return fmt.Errorf("%w: %s %q: step %s is older than its BarrierRetention of %s: let an operator undo the flow, and raise the setting for new flows",
			ErrTooLate, r.Definition.Name, id, step, row.BarrierRetention)
	}
	return t.Save(ctx, row, flowstate.Next(nil, row.Flow, flowstate.Message{Now: row.Now, Action: flowstate.ActionCancel, Reason: reason}))
}

// Update changes a running flow's data if the caller's transaction commits, as when a customer moves an appointment. If
// the waiting step has an Until, its deadline follows; one in the past is due at once. A request that was sent keeps its
// payload, and so does its undo.
//
// It returns [ErrTooLate] if the flow is not running, or if a step would get older than BarrierRetention by the new
// deadline. It may also return [ErrNotFound] or [ErrNewerData]. The transaction then stays usable.
//
// Update locks the flow, as [Runner.Cancel] does. Call it before you change rows that Done, Undone or Late change.
func (r Runner[S, Tx]) Update(ctx context.Context, tx Tx, id string, change func(data *S)) error {
	t, err := open(r.Outbox, tx)
	if err != nil {
		return err
	}
	def, err := r.Definition.compile()
	if err != nil {
		return err
	}
	if change == nil {
		return fmt.Errorf("flow: %w", &mesh.FieldError{Field: "change", Reason: "is nil: pass a function that changes the data"})
	}
	row, err := t.Lock(ctx, def.Name, id)
	if err == nil {
		err = checkTenant(&row.Flow, travel.Tenant(ctx))
	}
	if err != nil {
		return err
	}
	ctx = r.Outbox.Core().Advised(ctx)
	result, err := flowstate.Update(r.Definition.advised(ctx, *def), row.Flow, row.Now, func(stored json.RawMessage) (json.RawMessage, error) {
		data, value, err := changeData(stored, change)
		if err != nil {
			return nil, err
		}
		warnOfLoss(ctx, def.Name, value)
		_, err = decodeData[S](data) // every later step reads it back
		return data, err
	})
	if err != nil {
		return fmt.Errorf("flow: update %s %.80q: %w", def.Name, id, err)
	}
	return t.Save(ctx, row, result)
}

// Get reads a flow, or returns [ErrNotFound] or [ErrNewerData]. The data of an erased flow is the zero value.
func (r Runner[S, Tx]) Get(ctx context.Context, id string) (f Flow[S], err error) {
	err = r.Outbox.InTx(outbox.Apart(ctx), func(ctx context.Context, tx Tx) error {
		f, err = r.GetTx(ctx, tx, id)
		return err
	})
	return f, err
}

// GetTx is [Runner.Get] in the caller's transaction.
func (r Runner[S, Tx]) GetTx(ctx context.Context, tx Tx, id string) (Flow[S], error) {
	t, err := open(r.Outbox, tx)
	if err != nil {
		return Flow[S]{}, err
	}
	def := r.Definition
	row, err := flowstore.Find(ctx, t, t.Schema, def.Name, id)
	if err == nil {
		err = checkTenant(&row.Flow, travel.Tenant(ctx))
	}
	if err != nil {
		return Flow[S]{}, err
	}
	var f Flow[S]
	reader := def.advised(ctx, flowstate.Definition{DataVersion: def.Version, Upgrade: def.upgrade}) // Get needs no steps
	if err = reader.ReadData(&row.Flow); err == nil {
		f, err = view[S](&row.Flow)
	}
	if err != nil {
		return Flow[S]{}, fmt.Errorf("flow: read %s %q: %w", def.Name, id, err)
	}
	return f, nil
}
