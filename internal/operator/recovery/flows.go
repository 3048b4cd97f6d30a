package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// stepOf splits the key of a flow's request or undo.
func stepOf(e VanishedEvent) (flow string, number int) {
	flow, text, _ := strings.Cut(e.event.Headers[flowstate.HeaderKey], "/")
	number, _ = strconv.Atoi(text)
	return flow, number
}

func isUndo(e VanishedEvent) bool {
	return e.event.Headers[flowstate.HeaderOp] == string(saga.Compensate)
}

// listRequests lists the vanished requests and undos that their flows have not caught up with.
func (v *Vanished) listRequests(ctx context.Context, db database, all receivers) error {
	// A flow undoes its steps in reverse. If it repeats a vanished undo, it had settled that step's successors before the
	// restore, and sends nothing for them again.
	settledFrom := map[string]int{}
	for _, e := range v.requests {
		if flow, number := stepOf(e); e.WrittenAgain && isUndo(e) {
			settledFrom[flow] = min(number, cmp.Or(settledFrom[flow], number))
		}
	}
	reminded := map[string]bool{} // an undo has a further message for each tap
	for _, e := range v.requests {
		flow, number := stepOf(e)
		if from, undoes := settledFrom[flow]; e.WrittenAgain || undoes && number >= from {
			continue
		}
		if isUndo(e) && flowstate.IsConsumer(e.event.Headers[flowstate.HeaderReplyTo]) && !reminded[e.EventID] {
			reminded[e.EventID] = true
			v.reminders = append(v.reminders, reminderOf(e))
		}
		v.list(e, all[e.Consumer])
	}
	v.requests = nil
	slices.SortStableFunc(v.Events, func(a, b VanishedEvent) int { return cmp.Compare(a.seq, b.seq) })
	if err := v.dropSentReminders(ctx, db); err != nil {
		return err
	}
	return v.countDoneFlows(ctx, db)
}

func (v *Vanished) countDoneFlows(ctx context.Context, db database) error {
	var flows []string
	for _, e := range v.reminders {
		if flow, _, _ := strings.Cut(e.Headers[flowstate.HeaderKey], "/"); uuid.Validate(flow) == nil {
			flows = append(flows, flow)
		}
	}
	if len(flows) == 0 {
		return nil
	}
	const query = `select count(*) from {{schema}}.flow where id = any($1::text[]::uuid[]) and state = $2`
	if err := db.QueryRow(ctx, query, []any{flows, string(flowstate.Done)}, &v.doneFlows); err != nil {
		return fmt.Errorf("look up the flows of vanished undos: %w", err)
	}
	return nil
}

// DoneDespiteUndo counts the flows that have ended as done before they were told of their vanished undos.
func (v *Vanished) DoneDespiteUndo() int { return v.doneFlows }

// reminderOf returns the event that tells a flow of its vanished undo. The undo's answer would do that too, but it may come
// after the flow has ended, or have vanished with a participant in the same database.
func reminderOf(undo VanishedEvent) mesh.Event {
	key := undo.event.Headers[flowstate.HeaderKey]
	return mesh.Event{
		Consumer: undo.event.Headers[flowstate.HeaderReplyTo], Type: flowstate.TypeRefused, AggregateType: undo.AggregateType, AggregateID: undo.AggregateID,
		IdempotencyKey: mesh.Keyf("%s:%s", flowstate.HeaderForgottenUndo, undo.EventID), TraceID: undo.event.TraceID,
		Payload: []byte(`{"reason":"the request was undone"}`),
		Headers: map[string]string{flowstate.HeaderKey: key, flowstate.HeaderRepeat: "true", flowstate.HeaderForgottenUndo: "true"},
	}
}

func (v *Vanished) dropSentReminders(ctx context.Context, db database) error {
	if len(v.reminders) == 0 {
		return nil
	}
	var keys []string
	for _, e := range v.reminders {
		keys = append(keys, e.IdempotencyKey)
	}
	var sent map[string]bool
	const query = `select coalesce(json_object_agg(idempotency_key, true), '{}') from {{schema}}.outbox where idempotency_key = any($1)`
	if err := db.QueryRow(ctx, query, []any{keys}, &sent); err != nil {
		return fmt.Errorf("look up the flows' vanished undos: %w", err)
	}
	v.reminders = slices.DeleteFunc(v.reminders, func(e mesh.Event) bool { return sent[e.IdempotencyKey] })
	return nil
}

// ForgottenUndos counts the vanished undos of which [RemindFlows] has yet to tell their flows.
func (v *Vanished) ForgottenUndos() int { return len(v.reminders) }

// RemindFlows tells the database's flows of their vanished undos, so that they do not end as done. It is safe to repeat.
func RemindFlows(ctx context.Context, op operator.Operator, v Vanished) error {
	if len(v.reminders) == 0 {
		return nil
	}
	if err := noteRestore(ctx, op); err != nil {
		return err
	}
	box := outbox.New(op.DB).WithSchema(databaseOf(op).schema)
	for batch := range slices.Chunk(v.reminders, vanishedBatch) {
		err := box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			_, err := box.Write(ctx, tx, batch...)
			return err
		})
		if err != nil {
			return fmt.Errorf("tell flows of their vanished undos: %w", err)
		}
	}
	return nil
}

// noteRestore makes the database's flows wait for the end of the repair before they rely on an answer.
func noteRestore(ctx context.Context, op operator.Operator) error {
	db := databaseOf(op)
	if _, err := db.Exec(ctx, db.schema.SQL(flowstore.NoteRestore)); err != nil {
		return fmt.Errorf("tell flows of the restore: %w", err)
	}
	return nil
}
