package flow

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// A Caller is the step of a flow that waits for an answer. To answer later, store it as JSON.
type Caller struct {
	// Key is a [saga.Key], the same in a request, its repeats and its undo. Use it as the idempotency key of calls to
	// other systems.
	Key           string `json:"key"`
	Undo          bool   `json:"undo,omitempty"`
	Consumer      string `json:"consumer"`
	AggregateType string `json:"aggregateType"`
	AggregateID   string `json:"aggregateId"`
	TraceID       string `json:"traceId"`
	// Expires is when the barrier may forget the request. A later answer is too late.
	Expires time.Time `json:"expires,omitzero"`
}

// CallerOf returns the step that sent a request or an undo. For any other event it returns a [mesh.Permanent] error.
func CallerOf[Q any](d mesh.Delivery[Q]) (Caller, error) {
	op := saga.Op(d.Headers[flowstate.HeaderOp])
	c := Caller{Key: d.Headers[flowstate.HeaderKey], Undo: op == saga.Compensate, Consumer: d.Headers[flowstate.HeaderReplyTo],
		AggregateType: d.AggregateType, AggregateID: d.AggregateID, TraceID: d.TraceID}
	if _, err := saga.ParseKey(c.Key); err != nil || c.Consumer == "" || op != saga.Forward && op != saga.Compensate {
		return Caller{}, mesh.Permanent(fmt.Errorf("flow: event %s was not sent by a flow: it needs the headers %s, %s and %s",
			d.ID, flowstate.HeaderKey, flowstate.HeaderOp, flowstate.HeaderReplyTo))
	}
	c.Expires, _ = time.Parse(time.RFC3339, d.Headers[flowstate.HeaderExpires]) // without the header it never expires
	return c, nil
}

// Answer answers a request or an undo in the participant's transaction. Use it after a handler has returned
// [ErrReplyLater], or in a handler that is not made with [Handle]. A handler that is not made with Handle must first
// pass [saga.Barrier] with the [Caller]'s Key, or an undo can overtake its request.
//
// reply must have the reply type of the [Request]; only the flow can check that, and it stalls or is flagged otherwise.
// It is sent as JSON, unless it is the result of [Refused]. A refused request must have left no effect: Answer marks
// it as undone in the barrier, and its undo never runs. Refusing an undo makes the flow dead; do so in a transaction that
// has not passed the barrier.
//
// Answer returns [ErrTooLate] if the request has expired or has meanwhile been undone or refused, or if you refuse a
// request that already has a reply. It also does for a reply that differs from the first, while the participant's outbox
// has that one. Your transaction must then not commit.
func Answer[Tx any](ctx context.Context, box outbox.Client[Tx], tx Tx, c Caller, reply any) error {
	err, _ := reply.(error)
	if value, ok := reply.(Refusal); ok {
		err = &value
	}
	refusal, _ := errors.AsType[*Refusal](err)
	if err != nil && refusal == nil { // sent as JSON, the error would look like a successful reply
		return fmt.Errorf("flow: %w", &mesh.FieldError{Field: "reply", Reason: "is an error: to say no, pass flow.Refused(reason)"})
	}
	t, err := open(box, tx)
	if err != nil {
		return err
	}
	if refusal != nil {
		return c.refuse(ctx, t, refusal.Reason)
	}
	if err := c.claimAnswer(ctx, t, false); err != nil {
		return err
	}
	if err := c.checkNoOtherReply(ctx, t, reply); err != nil {
		return err
	}
	return c.reply(ctx, t, reply)
}

// checkNoOtherReply returns [ErrTooLate] if the request has a different reply. It must follow claimAnswer, which waits
// for a concurrent first answer.
func (c Caller) checkNoOtherReply(ctx context.Context, tx flowstore.Tx, data any) error {
	if c.Undo {
		return nil
	}
	var eventType string
	var first []byte
	err := anydriver.QueryRow(ctx, tx, tx.Schema.SQL(selectAnswer), []any{c.AggregateID, c.Consumer, c.Key}, &eventType, &first, new(bool))
	if err != nil || eventType != flowstate.TypeReplied {
		return flowstore.Explain("look for an earlier answer", err)
	}
	payload, err := json.Marshal(data)
	if err != nil {
		return fmt.Errorf("flow: encode the reply: %w", err)
	}
	if !bytes.Equal(payload, first) {
		return fmt.Errorf("%w: the request for %s %.80q already has a different reply: roll the transaction back", ErrTooLate, c.AggregateType, c.AggregateID)
	}
	return nil
}

func (c Caller) reply(ctx context.Context, tx flowstore.Tx, data any) error {
	if c.Undo {
		return c.write(ctx, tx, flowstate.TypeUndone, data)
	}
	return c.write(ctx, tx, flowstate.TypeReplied, data)
}

func (c Caller) refuse(ctx context.Context, tx flowstore.Tx, reason string) error {
	if c.Undo {
		return c.write(ctx, tx, flowstate.TypeUndoRefused, Refusal{reason})
	}
	// If the step times out before the refusal arrives, its undo must find nothing to do.
	if err := c.claimAnswer(ctx, tx, true); err != nil {
		return err
	}
	return c.write(ctx, tx, flowstate.TypeRefused, Refusal{reason})
}

func (c Caller) write(ctx context.Context, tx flowstore.Tx, eventType string, data any) error {
	if c.Key == "" {
		return errEmptyCaller
	}
	payload, err := jsonfields.Marshal(data)
	if err != nil {
		return fmt.Errorf("flow: encode the reply: %w", err)
	}
	return tx.Write(ctx, c.event(eventType, payload))
}

func (c Caller) event(eventType string, payload []byte) mesh.Event {
	return mesh.Event{Consumer: c.Consumer, Type: eventType, AggregateType: c.AggregateType, AggregateID: c.AggregateID,
		TraceID: c.TraceID, Payload: payload, Headers: map[string]string{flowstate.HeaderKey: c.Key}}
}

var errEmptyCaller = errors.New("flow: the Caller is empty: make it with CallerOf")

// claimAnswer records in the barrier that this transaction answers the request, so that the answer cannot race with the
// request's undo. It returns [ErrTooLate] if the request may no longer be answered.
func (c Caller) claimAnswer(ctx context.Context, tx flowstore.Tx, refuses bool) error {
	if c.Undo {
		return nil
	}
	if c.Key == "" {
		return errEmptyCaller
	}
	if !c.Expires.IsZero() && time.Now().After(c.Expires) {
		return fmt.Errorf("%w: the request for %s %.80q has expired: roll the transaction back", ErrTooLate, c.AggregateType, c.AggregateID)
	}
	var ok bool
	if err := anydriver.QueryRow(ctx, tx, tx.Schema.SQL(`select {{schema}}.flow_answer($1, $2)`), []any{c.Key, refuses}, &ok); err != nil || ok {
		return flowstore.Explain("pass the barrier", err)
	}
	return fmt.Errorf("%w: the request for %s %.80q was undone or answered: roll the transaction back", ErrTooLate, c.AggregateType, c.AggregateID)
}

// selectAnswer finds a request's first answer in the participant's outbox, and whether the request was undone or refused.
const selectAnswer = `
select coalesce(o.event_type, ''), coalesce(o.payload, ''), exists (select from {{schema}}.barrier where key = $3 and op = 'compensate')
from (select) one left join (
	select event_type, payload from (select * from {{schema}}.outbox where aggregate_id = $1 offset 0) o
	where consumer = $2 and event_type in ('` + flowstate.TypeReplied + `', '` + flowstate.TypeRefused + `') and headers ->> '` + flowstate.HeaderKey + `' = $3
		and content_type <> '` + mesh.ErasedContentType + `' order by seq limit 1) o on true`

// repeatAnswer answers a duplicate request, in case the flow never got the first answer. It sends that answer again,
// or a refusal if the request has been undone. It sends nothing if the request has not been answered yet, or if the
// answer was purged from the outbox.
func (c Caller) repeatAnswer(ctx context.Context, tx flowstore.Tx) error {
	var eventType string
	var payload []byte
	var undone bool
	if err := anydriver.QueryRow(ctx, tx, tx.Schema.SQL(selectAnswer), []any{c.AggregateID, c.Consumer, c.Key}, &eventType, &payload, &undone); err != nil {
		return flowstore.Explain("find the answer to a repeated request", err)
	}
	if undone && eventType != flowstate.TypeRefused {
		eventType = flowstate.TypeRefused
		payload = []byte(`{"reason":"the request was undone"}`)
	}
	if eventType == "" {
		return nil
	}
	e := c.event(eventType, payload)
	e.Headers[flowstate.HeaderRepeat] = "true"
	return tx.Write(ctx, e)
}

const selectUndoneFirst = `select exists (select from {{schema}}.barrier where key = $1 and op = 'forward' and by = 'compensate')`

// confirmUndo answers an undo that the barrier has stopped: it is a duplicate, or its request had no effect.
func (c Caller) confirmUndo(ctx context.Context, tx flowstore.Tx) error {
	var noRequest bool
	if err := anydriver.QueryRow(ctx, tx, tx.Schema.SQL(selectUndoneFirst), []any{c.Key}, &noRequest); err != nil {
		return flowstore.Explain("read the barrier", err)
	}
	if noRequest {
		return c.reply(ctx, tx, json.RawMessage(flowstate.UndoneWithoutRequest))
	}
	return c.reply(ctx, tx, None{})
}

const selectBarrier = `select {{schema}}.flow_barrier($1, $2, nullif($3, '')::timestamptz)`

// passBarrier records the request or its undo in the barrier, and reports whether the handler should run.
func (c Caller) passBarrier(ctx context.Context, tx flowstore.Tx, undo bool, expires string) (first bool, err error) {
	op := saga.Forward
	if undo {
		op = saga.Compensate
	}
	err = anydriver.QueryRow(ctx, tx, tx.Schema.SQL(selectBarrier), []any{c.Key, string(op), expires}, &first)
	return first, flowstore.Explain("pass the barrier", err)
}

const selectRecorded = `select exists (select from {{schema}}.barrier where key = $1 and op = 'forward')`

// assumeRequest records the request in the barrier as if it had committed, unless it is there already. It waits for a
// request that is running. It returns false if the request is not recorded, and has expired.
func (c Caller) assumeRequest(ctx context.Context, tx flowstore.Tx, expires string) (recorded bool, err error) {
	recorded, err = c.passBarrier(ctx, tx, false, expires)
	if recorded || err != nil {
		return recorded, err
	}
	err = anydriver.QueryRow(ctx, tx, tx.Schema.SQL(selectRecorded), []any{c.Key}, &recorded)
	return recorded, flowstore.Explain("read the barrier", err)
}
