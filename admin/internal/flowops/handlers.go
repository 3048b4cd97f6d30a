package flowops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/above/doctor/flowwatch"
	"jetmesh/internal/above/flowstore"
	"jetmesh/internal/engine/flowstate"
	"jetmesh/mesh"
)

const defaultLimit = 50 // flows in a page

// Handlers has the operations on flows. It is also the collector of their metrics.
type Handlers struct {
	*handler.Deps

	latest atomic.Pointer[flowwatch.Summary] // of the latest snapshot
}

// ListFlows returns a page of flows, newest first.
func (s *Handlers) ListFlows(ctx context.Context, r handler.In[client.ListFlowsParams, handler.None]) (handler.Out, error) {
	p := r.Params
	f := flowstore.Filter{Definition: p.Name, AggregateID: p.AggregateId, TraceID: p.TraceId}
	switch p.State {
	case "":
	case flowwatch.Stalled:
		f.HasProblem, f.States = true, []flowstate.State{flowstate.Running, flowstate.Undoing}
	case flowwatch.Overdue:
		f.OverdueBy = flowwatch.OverdueAfter
	default:
		f.States = []flowstate.State{flowstate.State(p.State)}
	}
	rows, next, err := s.Flows().List(ctx, f, cmp.Or(p.Limit, defaultLimit), p.Cursor)
	if err != nil {
		return handler.Out{}, err
	}
	page := client.FlowPage{Items: make([]client.Flow, len(rows)), NextCursor: next}
	for i := range rows {
		page.Items[i] = flowOf(&rows[i])
	}
	return handler.Out{Body: page}, nil
}

// GetFlow returns one flow with its steps, history and data.
func (s *Handlers) GetFlow(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	row, err := s.Flows().Get(ctx, r.Id)
	return respond(ctx, r.Id, &row, err)
}

// RetryFlow sends a flow's request or undo again, or repeats what failed.
func (s *Handlers) RetryFlow(ctx context.Context, r handler.In[client.RetryFlowParams, client.Action]) (handler.Out, error) {
	return s.act(ctx, r.Id, flowstate.ActionRetry, r.Params.IfMatch, r.Body.Reason)
}

// UndoFlow undoes all steps of a flow.
func (s *Handlers) UndoFlow(ctx context.Context, r handler.In[client.UndoFlowParams, client.FlowDecision]) (handler.Out, error) {
	return s.act(ctx, r.Id, flowstate.ActionUndo, r.Params.IfMatch, r.Body.Reason)
}

// SkipFlowUndo passes over the undo of which a flow died, and undoes the earlier steps.
func (s *Handlers) SkipFlowUndo(ctx context.Context, r handler.In[client.SkipFlowUndoParams, client.FlowDecision]) (handler.Out, error) {
	return s.act(ctx, r.Id, flowstate.ActionSkip, r.Params.IfMatch, r.Body.Reason)
}

// ResolveFlow closes a dead flow.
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
		action.IfVersion, err = row.Version, handler.CheckMatch(ifMatch, strconv.Itoa(row.Version))
	}
	state := row.State
	if err == nil {
		row, err = s.Flows().Act(ctx, id, action)
	}
	if refused, ok := errors.AsType[*flowstore.StateError](err); ok {
		if now, err := s.Flows().Get(ctx, id); err == nil {
			state = now.State
		}
		p := problem.New(409, problem.CodeTransition, refused.Reason)
		p.CurrentStatus = string(state)
		return handler.Out{}, p
	}
	return respond(ctx, id, &row, err)
}

func respond(ctx context.Context, id string, row *flowstore.Row, err error) (handler.Out, error) {
	switch {
	case errors.Is(err, flowstore.ErrNotFound):
		return handler.Out{}, fmt.Errorf("%w: no flow has the id %.80q", problem.ErrNotFound, id)
	case errors.Is(err, flowstore.ErrChanged):
		return handler.Out{}, problem.ErrPrecondition
	case err != nil:
		return handler.Out{}, err
	}
	d := detailOf(row)
	// The permission to act does not include the permission to view. A flow's data is as private as a payload.
	switch actor := access.ActorOf(ctx); {
	case !actor.May(access.ViewSagas):
		d.Withheld, d.Payload, d.Cause, d.Error, d.History = access.ViewSagas, nil, "", "", []client.FlowEntry{}
	case !actor.May(access.ViewEvents):
		d.Withheld, d.Payload = access.ViewEvents, nil
	}
	return handler.Out{ETag: handler.ETag(strconv.Itoa(row.Version)), Body: d}, nil
}
