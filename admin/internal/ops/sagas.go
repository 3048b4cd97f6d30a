package ops

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/render"
	"jetmesh/saga"
)

// ListSagas returns a page of sagas, newest first.
func (s *Handlers) ListSagas(ctx context.Context, r handler.In[client.ListSagasParams, handler.None]) (handler.Out, error) {
	p := r.Params
	page, err := s.Sagas.List(ctx, saga.Filter{Outcome: string(p.Outcome), Name: p.Name, TraceID: p.TraceId, CreatedFrom: p.CreatedFrom, CreatedTo: p.CreatedTo}, p.Limit, p.Cursor)
	if err != nil {
		return handler.Out{}, err
	}
	answer := client.SagaPage{Items: make([]client.Saga, len(page.Items)), NextCursor: page.NextCursor}
	for i := range page.Items {
		answer.Items[i] = sagaOf(&page.Items[i])
	}
	s.nameSagas(ctx, answer.Items)
	return handler.Out{Body: answer}, nil
}

// GetSaga returns one saga with its steps.
func (s *Handlers) GetSaga(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	d, err := s.Sagas.Get(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	detail, named := sagaDetailOf(&d), []client.Saga{{Id: d.ID}}
	s.nameSagas(ctx, named)
	detail.WorkId = named[0].WorkId
	detail.AggregateId = named[0].AggregateId
	return handler.Out{ETag: handler.ETag(d.Version()), Body: detail}, nil
}

// sagaDecision builds an operator's decision, if the saga is still at the version in If-Match.
func (s *Handlers) sagaDecision(ctx context.Context, id, ifMatch, reason string) (saga.Decision, error) {
	d := saga.Decision{By: access.ActorOf(ctx).Name, Reason: reason}
	if ifMatch == "" {
		return d, nil
	}
	now, err := s.Sagas.Get(ctx, id)
	if err != nil {
		return d, err
	}
	d.Version = now.Version()
	return d, handler.CheckMatch(ifMatch, d.Version)
}

// ReplaySaga restarts the compensation of a dead saga, or runs a waiting saga's next pass now.
func (s *Handlers) ReplaySaga(ctx context.Context, r handler.In[client.ReplaySagaParams, client.Action]) (handler.Out, error) {
	decision, err := s.sagaDecision(ctx, r.Id, r.Params.IfMatch, r.Body.Reason)
	if err != nil {
		return handler.Out{}, err
	}
	d, err := s.Sagas.Replay(ctx, r.Id, decision)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: handler.ETag(d.Version()), Body: sagaDetailOf(&d)}, nil
}

// SkipSagaStep marks a saga's step as needing no compensation.
func (s *Handlers) SkipSagaStep(ctx context.Context, r handler.In[client.SkipSagaStepParams, client.SagaSkipStep]) (handler.Out, error) {
	decision, err := s.sagaDecision(ctx, r.Id, r.Params.IfMatch, r.Body.Reason)
	if err != nil {
		return handler.Out{}, err
	}
	d, err := s.Sagas.SkipStep(ctx, r.Id, r.Body.Step, decision)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: handler.ETag(d.Version()), Body: sagaDetailOf(&d)}, nil
}

func sagaOf(s *saga.Saga) client.Saga {
	return client.Saga{
		Id: s.ID, Name: s.Name, Outcome: client.SagaOutcome(s.Outcome), TraceId: s.TraceID, Cause: s.Cause, UndoError: s.UndoError, Attempts: s.Attempts, Owner: s.Owner, StepCount: s.Steps,
		CreatedAt: render.UTC(s.CreatedAt), UpdatedAt: render.UTC(s.UpdatedAt), SettledAt: render.UTC(s.SettledAt), DueAt: render.UTC(s.DueAt),
	}
}

func sagaDetailOf(d *saga.Detail) client.SagaDetail {
	to := client.SagaDetail{
		Id: d.ID, Name: d.Name, Outcome: client.SagaOutcome(d.Outcome), TraceId: d.TraceID, Cause: d.Cause, UndoError: d.UndoError, Attempts: d.Attempts, Owner: d.Owner, StepCount: d.Saga.Steps,
		CreatedAt: render.UTC(d.CreatedAt), UpdatedAt: render.UTC(d.UpdatedAt), SettledAt: render.UTC(d.SettledAt), DueAt: render.UTC(d.DueAt), Epoch: d.Epoch,
		Steps: make([]client.SagaStep, len(d.StepList)), ReplayWarning: d.ReplayWarning,
	}
	for i, s := range d.StepList {
		to.Steps[i] = client.SagaStep{
			Step: s.Seq, Code: s.Code, State: client.SagaStepState(s.State), Attempts: s.Attempts, Error: s.Error, Answered: s.Answered,
			CreatedAt: render.UTC(s.CreatedAt), UpdatedAt: render.UTC(s.UpdatedAt),
		}
	}
	return to
}
