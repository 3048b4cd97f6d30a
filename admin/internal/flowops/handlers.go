package flowops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/mesh"
)

const defaultLimit = 50 // flows in a page

// Handlers implements the admin API's operations on flows. It is also the Prometheus collector of their metrics.
type Handlers struct {
	*handler.Deps
	Snapshots *snapshot.Cache

	latest atomic.Pointer[flowstore.Summary] // the summary from the latest snapshot
}

// ListFlows returns a page of flows, newest first.
func (s *Handlers) ListFlows(ctx context.Context, r handler.In[client.ListFlowsParams, handler.None]) (handler.Out, error) {
	p := r.Params
	f := flowstore.Filter{Definition: p.Name, AggregateID: p.AggregateId, TraceID: p.TraceId}
	switch p.State {
	case "":
	case flowstore.Stalled:
		f.HasProblem = true
		f.States = []flowstate.State{flowstate.Running, flowstate.Undoing}
	case flowstore.Flagged:
		f.HasProblem = true
		f.States = []flowstate.State{flowstate.Done, flowstate.Undone, flowstate.Resolved}
	case flowstore.InFailover:
		f.InFailover = true
	case flowstore.Overdue:
		f.OverdueBy = flowstore.OverdueAfter
	default:
		f.States = []flowstate.State{flowstate.State(p.State)}
	}
	if p.Waiting != "" {
		return s.listWaiting(ctx, f, p)
	}
	rows, next, err := s.Flows().List(ctx, f, cmp.Or(p.Limit, defaultLimit), p.Cursor)
	if err != nil {
		return handler.Out{}, err
	}
	page, err := s.pageOf(ctx, rows, next)
	return handler.Out{Body: page}, err
}

func (s *Handlers) listWaiting(ctx context.Context, f flowstore.Filter, p client.ListFlowsParams) (handler.Out, error) {
	atLeast, err := time.ParseDuration(p.Waiting)
	if err != nil || atLeast < 0 {
		return handler.Out{}, &mesh.FieldError{Field: "waiting", Reason: "must be a duration such as 0s, 15m or 36h"}
	}
	rows, next, err := s.Flows().Waiting(ctx, f, atLeast, cmp.Or(p.Limit, defaultLimit), p.Cursor)
	if err != nil {
		return handler.Out{}, err
	}
	page, err := s.pageOf(ctx, rows, next)
	if err != nil || p.Cursor != "" {
		return handler.Out{Body: page}, err
	}
	counts, err := s.Flows().StepCounts(ctx, f, atLeast)
	for _, c := range counts {
		page.Steps = append(page.Steps, client.FlowStepCount{Name: c.Definition, State: client.FlowState(c.State), Step: c.Step, Count: int(c.Flows), Since: c.Since.UTC()})
	}
	return handler.Out{Body: page}, err
}

func (s *Handlers) pageOf(ctx context.Context, rows []flowstore.Row, next string) (client.FlowPage, error) {
	sent, err := s.requests(ctx, rows...)
	x := s.explainer(ctx)
	page := client.FlowPage{Items: make([]client.Flow, len(rows)), NextCursor: next}
	for i := range rows {
		f := flowOf(&rows[i])
		f.WaitReason = obstacleOf(&rows[i].Flow, f.Overdue, sent.of(&rows[i].Flow), x).why
		page.Items[i] = f
	}
	return page, err
}

// GetFlow returns one flow with its steps, history and data.
func (s *Handlers) GetFlow(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	row, err := s.Flows().Get(ctx, r.Id)
	return s.respond(ctx, r.Id, &row, err)
}

// RetryFlow sends a flow's request or undo again, or repeats what failed.
func (s *Handlers) RetryFlow(ctx context.Context, r handler.In[client.RetryFlowParams, client.Action]) (handler.Out, error) {
	return s.act(ctx, r.Id, flowstate.ActionRetry, r.Params.IfMatch, r.Body.Reason)
}

// UndoFlow undoes all steps of a flow.
func (s *Handlers) UndoFlow(ctx context.Context, r handler.In[client.UndoFlowParams, client.FlowDecision]) (handler.Out, error) {
	return s.act(ctx, r.Id, flowstate.ActionUndo, r.Params.IfMatch, r.Body.Reason)
}

// SkipFlowUndo skips the undo that made a flow dead, and undoes the earlier steps.
func (s *Handlers) SkipFlowUndo(ctx context.Context, r handler.In[client.SkipFlowUndoParams, client.FlowDecision]) (handler.Out, error) {
	return s.act(ctx, r.Id, flowstate.ActionSkip, r.Params.IfMatch, r.Body.Reason)
}

// ResolveFlow closes a dead flow, or clears a flag.
func (s *Handlers) ResolveFlow(ctx context.Context, r handler.In[client.ResolveFlowParams, client.FlowDecision]) (handler.Out, error) {
	return s.act(ctx, r.Id, flowstate.ActionResolve, r.Params.IfMatch, r.Body.Reason)
}

func (s *Handlers) act(ctx context.Context, id, name, ifMatch, reason string) (handler.Out, error) {
	if name != flowstate.ActionRetry && strings.TrimSpace(reason) == "" {
		return handler.Out{}, &mesh.FieldError{Field: "reason", Reason: "must not be blank"}
	}
	action := flowstore.Action{Name: name, Actor: access.ActorOf(ctx).Name, Reason: reason}
	row, err := s.Flows().Get(ctx, id)
	if err == nil && ifMatch != "" && ifMatch != "*" {
		action.IfVersion = row.Version
		err = handler.CheckMatch(ifMatch, strconv.Itoa(row.Version))
	}
	state := row.State
	if err == nil && name == flowstate.ActionRetry && row.Allows(name) == nil {
		action.Resent, err = s.replayRequest(ctx, &row, action)
	}
	if action.Resent {
		action.IfVersion = row.Version // the retry must not apply to a later step
	}
	if err == nil {
		row, err = s.Flows().Act(ctx, id, action)
	}
	if action.Resent && errors.Is(err, flowstore.ErrChanged) { // the replay has worked, and its answer came first
		row, err = s.Flows().Get(ctx, id)
	}
	if refused, ok := errors.AsType[*flowstore.StateError](err); ok {
		if now, err := s.Flows().Get(ctx, id); err == nil {
			state = now.State
		}
		p := problem.New(409, problem.CodeTransition, refused.Reason)
		p.CurrentStatus = string(state)
		return handler.Out{}, p
	}
	return s.respond(ctx, id, &row, err)
}

func (s *Handlers) respond(ctx context.Context, id string, row *flowstore.Row, err error) (handler.Out, error) {
	switch {
	case errors.Is(err, flowstore.ErrNotFound):
		return handler.Out{}, fmt.Errorf("%w: no flow has the id %.80q", problem.ErrNotFound, id)
	case errors.Is(err, flowstore.ErrChanged):
		return handler.Out{}, problem.ErrPrecondition
	case err != nil:
		return handler.Out{}, err
	}
	d := detailOf(row)
	// Ignore the error. The flow is worth showing without its request, and an action has already been committed by now.
	all, _ := s.requests(ctx, *row)
	sent := all.of(&row.Flow)
	blocked := obstacleOf(&row.Flow, d.Overdue, sent, s.explainer(ctx))
	d.WaitReason = blocked.why
	if sent != nil {
		q := requestOf(sent, row.Problem)
		q.Advice = cmp.Or(blocked.advice, q.Advice)
		if actor := access.ActorOf(ctx); !actor.May(access.ViewEvents) || !actor.May(access.ViewSagas) {
			q.Error = ""
		}
		d.Steps[row.Current()].Request = q
	}
	// The permission to act does not include the permission to view. A flow's data is as private as a payload.
	switch actor := access.ActorOf(ctx); {
	case !actor.May(access.ViewSagas):
		d.Withheld = access.ViewSagas
		d.Payload = nil
		d.Cause = ""
		d.Error = ""
		d.History = []client.FlowEntry{}
	case !actor.May(access.ViewEvents):
		d.Withheld = access.ViewEvents
		d.Payload = nil
	}
	return handler.Out{ETag: handler.ETag(strconv.Itoa(row.Version)), Body: d}, nil
}
