package flowops

import (
	"context"
	"errors"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// requests holds the latest event that each flow has sent for its current step, by the step's key.
type requests map[string]*store.Row

func (s *Handlers) requests(ctx context.Context, flows ...flowstore.Row) (requests, error) {
	var like []mesh.Event
	for i := range flows {
		if e, waits := awaited(&flows[i].Flow); waits {
			like = append(like, e)
		}
	}
	rows, err := operator.Schema(s.Schema).FlowRequests(ctx, s.DB, like)
	sent := requests{}
	for i := range rows {
		sent[rows[i].Headers[flowstate.HeaderKey]] = &rows[i]
	}
	return sent, err
}

// of returns a flow's request, or nil.
func (r requests) of(f *flowstate.Flow) *store.Row {
	if e, waits := awaited(f); waits {
		return r[e.Headers[flowstate.HeaderKey]]
	}
	return nil
}

// awaited describes the request or undo whose answer a flow waits for.
func awaited(f *flowstate.Flow) (e mesh.Event, waits bool) {
	i := f.Current()
	if i < 0 || f.State.Finished() || f.Steps[i].Key == "" {
		return e, false
	}
	step, to := f.Steps[i], f.Steps[i].To
	if step.Status == flowstate.StepUndoing {
		to = step.Undo.To
	}
	e = mesh.Event{AggregateID: f.AggregateID, Consumer: to.Consumer, Type: to.Type, Headers: map[string]string{flowstate.HeaderKey: step.Key}}
	return e, step.Status == flowstate.StepWaiting || step.Status == flowstate.StepUndoing
}

func requestOf(r *store.Row, problem string) *client.FlowRequest {
	q := &client.FlowRequest{EventId: r.ID}
	switch {
	case r.Status == outbox.StatusDispatched:
		q.State = "handled"
		q.Advice = adviceOnHandled(r.Consumer, problem)
		return q
	case r.Status == outbox.StatusSkipped:
		q.State = "skipped"
		q.Advice = "Retry the flow to send it again."
	case r.Status != outbox.StatusFailed:
		q.State = "waiting"
		q.Advice = "It waits for its turn at subscriber " + r.Consumer + ", or is running there."
	case r.NextRetryAt != nil:
		q.State = "retrying"
		q.Advice = "Fix the handler of subscriber " + r.Consumer + ". The event is retrying."
	default:
		q.State = "dead_letter"
		q.Advice = "Fix the handler of subscriber " + r.Consumer + ", then retry the flow, which replays the event."
	}
	q.Error, _ = render.SplitStack(r.ErrorMessage)
	return q
}

// adviceOnHandled says what helps a flow with this problem, once the consumer has handled its request.
func adviceOnHandled(consumer, problem string) string {
	switch problem {
	case flowstate.UndoRefused:
		return "Subscriber " + consumer + " has refused it. Fix the cause, then retry the flow."
	case flowstate.UndoTooOld, flowstate.PastNoReturn, flowstate.Erased:
		return "The flow no longer waits for an answer. See the flow's error."
	}
	return "Subscriber " + consumer + " has it, and its answer has not arrived. If the answer was lost, retry the flow."
}

// replayRequest replays the flow's request or undo if its delivery has failed. Sending a new event instead would leave
// the failed one behind as a dead letter.
func (s *Handlers) replayRequest(ctx context.Context, f *flowstore.Row, a flowstore.Action) (replayed bool, err error) {
	all, err := s.requests(ctx, *f)
	sent := all.of(&f.Flow)
	if sent == nil || sent.Status != outbox.StatusFailed {
		return false, err
	}
	_, err = s.Operator.Replay(ctx, sent.ID, operator.Action{By: a.Actor, Reason: a.Reason})
	if errors.As(err, new(*operator.StateError)) { // the event has been settled meanwhile, or its consumer has no owner
		return false, nil
	}
	return err == nil, err
}
