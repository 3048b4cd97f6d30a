package flowops

import (
	"context"
	"errors"
	"fmt"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/outbox"
)

// request returns the latest event that the flow has sent for its current step, or nil.
func (s *Handlers) request(ctx context.Context, f *flowstate.Flow) (*outbox.Row, error) {
	i := f.Current()
	if i < 0 || f.State.Finished() || f.Steps[i].Key == "" {
		return nil, nil
	}
	step, to := f.Steps[i], f.Steps[i].To
	switch step.Status {
	case flowstate.StepWaiting:
	case flowstate.StepUndoing:
		to = step.Undo.To
	default:
		return nil, nil
	}
	page, err := s.Schema.List(ctx, s.DB, outbox.Filter{AggregateID: f.AggregateID, Consumer: to.Consumer, Type: to.Type}, outbox.MaxLimit, "")
	if err != nil {
		return nil, fmt.Errorf("find the flow's request: %w", err)
	}
	for i := range page.Items {
		if page.Items[i].Headers[flowstate.HeaderKey] == step.Key {
			return &page.Items[i], nil
		}
	}
	return nil, nil
}

func requestOf(r *outbox.Row, problem string) *client.FlowRequest {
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
		q.Advice = "Check that a relay runs, and a handler of subscriber " + r.Consumer + "."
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
func (s *Handlers) replayRequest(ctx context.Context, f *flowstate.Flow, a flowstore.Action) (replayed bool, err error) {
	sent, err := s.request(ctx, f)
	if sent == nil || sent.Status != outbox.StatusFailed {
		return false, err
	}
	_, err = s.Operator.Replay(ctx, sent.ID, outbox.Action{By: a.Actor, Reason: a.Reason})
	if errors.As(err, new(*outbox.StateError)) { // the event has been settled meanwhile, or its consumer has no owner
		return false, nil
	}
	return err == nil, err
}
