package sagatest

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/flow"
)

// A Call is a request that a test has sent to a participant, in place of a flow. Make one with [Ask].
type Call[Q, R any] struct {
	tb      testing.TB
	env     *outboxtest.Env
	request mesh.Event
}

// replyConsumer has no subscription, so the answers stay in the outbox.
var replyConsumer = flowstate.Consumer("sagatest-ask")

// Ask sends a request to its participant as the flow with this id would, and settles. Give the participant to
// [outboxtest.Env.Handle] first. It fails the test if the handler's last attempt fails.
//
//	call := sagatest.Ask(t, env, CollectPayment, "O-1", payment)
//	receipt := call.RequireReply()
//	call.Undo(Refund)
func Ask[Q, R any](tb testing.TB, env *outboxtest.Env, request flow.Request[Q, R], id string, payload Q) Call[Q, R] {
	tb.Helper()
	e := mesh.Route[Q]{Consumer: request.Consumer, Type: request.Type}.New(id, payload)
	e.Headers = map[string]string{
		flowstate.HeaderKey: uuid.NewString() + "/1", flowstate.HeaderReplyTo: replyConsumer,
		flowstate.HeaderExpires: time.Now().Add(flow.DefaultWithin).UTC().Format(time.RFC3339),
	}
	c := Call[Q, R]{tb, env, e}
	c.send(request.Consumer, request.Type, saga.Forward)
	return c
}

// Repeat sends the request again, as an operator's retry does.
func (c Call[Q, R]) Repeat() {
	c.tb.Helper()
	c.send(c.request.Consumer, c.request.Type, saga.Forward)
}

// Undo sends the request's undo, and settles. It fails the test unless the participant confirms it.
func (c Call[Q, R]) Undo(undo flow.Undo[Q]) {
	c.tb.Helper()
	c.send(undo.Consumer, undo.Type, saga.Compensate)
	c.require(flowstate.TypeUndone, "the undo to be confirmed", new(flow.None))
}

// RequireReply fails the test unless the participant has replied, and returns the reply.
func (c Call[Q, R]) RequireReply() (reply R) {
	c.tb.Helper()
	c.require(flowstate.TypeReplied, "a reply", &reply)
	return reply
}

// RequireRefusal fails the test unless the participant has refused the request, and returns its reason.
func (c Call[Q, R]) RequireRefusal() (reason string) {
	c.tb.Helper()
	var refusal flow.Refusal
	c.require(flowstate.TypeRefused, "a refusal", &refusal)
	return refusal.Reason
}

func (c Call[Q, R]) send(consumer, eventType string, op saga.Op) {
	c.tb.Helper()
	e := c.request
	e.Consumer = consumer
	e.Type = eventType
	e.Headers[flowstate.HeaderOp] = string(op)
	id := c.env.Write(e)
	c.env.Settle()
	if row, _ := c.env.Event(id); row.Status == outbox.StatusPending {
		c.tb.Fatalf("sagatest: no participant handles %s of %s: give its subscription to Env.Handle", eventType, consumer)
	}
	c.env.RequireHandled(id)
}

// require decodes the request's answer of one type.
func (c Call[Q, R]) require(answerType, want string, into any) {
	c.tb.Helper()
	got := ""
	for _, row := range c.env.Events(outbox.Filter{Consumer: replyConsumer, AggregateID: c.request.AggregateID}) {
		if row.Headers[flowstate.HeaderKey] != c.request.Headers[flowstate.HeaderKey] {
			continue
		}
		if row.Type == answerType {
			if err := json.Unmarshal(row.Payload, into); err != nil {
				c.tb.Fatalf("sagatest: decode the answer to %s: %v", c.request.Type, err)
			}
			return
		}
		got += "\n  " + row.Type + " " + string(row.Payload)
	}
	if got == "" {
		got = " none"
	}
	c.tb.Fatalf("sagatest: want %s for %s %s; the participant's answers:%s", want, c.request.Type, c.request.AggregateID, got)
}
