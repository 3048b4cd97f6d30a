package ops

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// cancelWait is how long a request waits for the cancelled handler to return.
const cancelWait = 10 * time.Second

// CancelRun ends the context of the handler that runs on an event. The event then runs again.
func (s *Handlers) CancelRun(ctx context.Context, r handler.In[client.CancelRunParams, client.CancelAction]) (handler.Out, error) {
	run, err := s.runToCancel(ctx, r.Id, r.Body.Subscription)
	if err != nil {
		return handler.Out{}, err
	}
	return s.cancel(ctx, run, false)
}

// CancelRunAndSkip skips an event, and then ends the context of its handler.
func (s *Handlers) CancelRunAndSkip(ctx context.Context, r handler.In[client.CancelRunAndSkipParams, client.CancelAction]) (handler.Out, error) {
	run, err := s.runToCancel(ctx, r.Id, r.Body.Subscription)
	if err != nil {
		return handler.Out{}, err
	}
	row, _, err := operator.Schema(s.Schema).Get(ctx, s.DB, r.Id)
	if err == nil && row.Status != outbox.StatusSkipped {
		_, _, err = s.decideEvent(ctx, r.Id, "", operator.Action{Reason: r.Body.Reason}, s.Operator.Skip)
	}
	if err != nil {
		return handler.Out{}, err
	}
	return s.cancel(ctx, run, true)
}

// runToCancel finds the event's latest run.
func (s *Handlers) runToCancel(ctx context.Context, eventID, subscription string) (roster.Run, error) {
	processes, err := upkeep.Processes(ctx, s.Mesh)
	if err != nil {
		return roster.Run{}, err
	}
	runs := slices.DeleteFunc(roster.Runs(processes, s.Mesh.Now()), func(run roster.Run) bool {
		return !strings.EqualFold(run.EventID, eventID) || subscription != "" && run.Subscription != subscription
	})
	if len(runs) == 0 {
		return roster.Run{}, cannotCancel("no process reports a running handler for this event; a report takes up to three seconds")
	}
	run := runs[len(runs)-1]
	if err := s.checkRun(ctx, run); err != nil {
		return run, err
	}
	if i := slices.IndexFunc(runs, func(other roster.Run) bool { return other.Subscription != run.Subscription }); i >= 0 {
		return run, cannotCancel("%s and %s both run this event: name one as the subscriber", runs[i].Subscription, run.Subscription)
	}
	if !run.CanCancel {
		return run, cannotCancel("this run cannot be cancelled: it is a batch or a webhook; wait for its Timeout, or restart process %s", run.Instance)
	}
	return run, nil
}

func cannotCancel(format string, args ...any) error {
	return problem.New(409, problem.CodeConflict, fmt.Sprintf(format, args...))
}

func (s *Handlers) cancel(ctx context.Context, run roster.Run, skipped bool) (_ handler.Out, err error) {
	asked := s.Mesh.Now()
	result := roster.RunsOn // its Timeout has ended the context
	if !run.PastTimeout {
		bucket := kv.Open(s.Mesh.JetStream(), s.Mesh.Names.FloorsBucket())
		if result, err = roster.Cancel(ctx, bucket, mesh.KeyToken(run.Instance), run, asked, min(cancelWait, handler.TimeLeft(ctx)*3/4)); err != nil {
			return handler.Out{}, err
		}
	}
	answer := client.CancelledRun{Run: subview.HandlerOf(run), Code: string(result), Text: cancelText(run, result, skipped)}
	if result == roster.Unanswered && !skipped {
		answer.IfDead = s.redeliveryOf(ctx, run, asked)
	}
	return handler.Out{Body: answer}, nil
}

// redeliveryOf says when the event runs again if its process was dead at the time of the request. It returns nil if
// NATS does not tell, because the request is stored by then.
func (s *Handlers) redeliveryOf(ctx context.Context, run roster.Run, asked time.Time) *client.Redelivery {
	sub, err := engine.Of(s.Mesh).Registry.Destination(ctx, run.Subscription)
	if err != nil || sub.Durable == nil {
		return nil
	}
	processes, err := upkeep.Processes(ctx, s.Mesh)
	if err != nil {
		return nil
	}
	now := s.Mesh.Now()
	takesOver := func(p roster.Process) bool {
		return p.Instance != run.Instance && !p.Stopping && now.Sub(p.SeenAt) <= roster.GoneAfter && p.Subscription(run.Subscription) != nil
	}
	left := max(asked.Add(sub.Durable.AckWait).Sub(now), 0)
	return &client.Redelivery{WithinSeconds: int(math.Ceil(left.Seconds())), NoProcess: !slices.ContainsFunc(processes, takesOver), Ordered: sub.Durable.Ordered}
}

func cancelText(run roster.Run, result roster.CancelResult, skipped bool) string {
	next, done := "The event runs again in a second, and has lost no attempt.", "The event is handled."
	if skipped {
		next = "The event is skipped."
		done = "Its effects stand, although the event was skipped first."
	}
	switch result {
	case roster.Stopped:
		return "The handler has stopped. " + next
	case roster.Succeeded:
		return "The handler returned nil, so it has succeeded. " + done
	case roster.Failed:
		next = "The handler has stopped, but its attempt has failed: it was past its Timeout, or had committed its transaction."
	case roster.EndedFirst:
		next = "The run had ended already."
	case roster.RunsOn:
		next = "The handler ignores its context, and runs on. To stop it, restart process " + run.Instance + "."
	default:
		next = "Process " + run.Instance + " has not answered. It cancels the run once it reads the request."
	}
	if skipped {
		next += " The event is skipped."
	}
	return next
}
