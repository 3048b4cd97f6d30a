package admin

import (
	"context"

	"jetmesh/admin/api"
	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
)

// These methods serve programs that call operations without HTTP, using the types of package api.

var _ api.StrictServerInterface = (*Service)(nil)

// CancelJob calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) CancelJob(ctx context.Context, r api.CancelJobRequestObject) (api.CancelJobResponseObject, error) {
	return callDeprecated(ctx, r, s.bulk().CancelJob, api.CancelJobResponseObject(api.CancelJob200JSONResponse{}))
}

// DiscardDeadLetter calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) DiscardDeadLetter(ctx context.Context, r api.DiscardDeadLetterRequestObject) (api.DiscardDeadLetterResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().DiscardDeadLetter, api.DiscardDeadLetterResponseObject(api.DiscardDeadLetter200JSONResponse{}))
}

// DispatchEvent calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) DispatchEvent(ctx context.Context, r api.DispatchEventRequestObject) (api.DispatchEventResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().DispatchEvent, api.DispatchEventResponseObject(api.DispatchEvent200JSONResponse{}))
}

// EnqueueCommand calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) EnqueueCommand(ctx context.Context, r api.EnqueueCommandRequestObject) (api.EnqueueCommandResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().EnqueueCommand, api.EnqueueCommandResponseObject(api.EnqueueCommand200JSONResponse{}), api.EnqueueCommandResponseObject(api.EnqueueCommand201JSONResponse{}))
}

// EnqueueEvent calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) EnqueueEvent(ctx context.Context, r api.EnqueueEventRequestObject) (api.EnqueueEventResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().EnqueueEvent, api.EnqueueEventResponseObject(api.EnqueueEvent200JSONResponse{}), api.EnqueueEventResponseObject(api.EnqueueEvent201JSONResponse{}))
}

// FailCommand calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) FailCommand(ctx context.Context, r api.FailCommandRequestObject) (api.FailCommandResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().FailCommand, api.FailCommandResponseObject(api.FailCommand200JSONResponse{}))
}

// FailEvent calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) FailEvent(ctx context.Context, r api.FailEventRequestObject) (api.FailEventResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().FailEvent, api.FailEventResponseObject(api.FailEvent200JSONResponse{}))
}

// GetCommand calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) GetCommand(ctx context.Context, r api.GetCommandRequestObject) (api.GetCommandResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().GetCommand, api.GetCommandResponseObject(api.GetCommand200JSONResponse{}))
}

// GetDeadLetter calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) GetDeadLetter(ctx context.Context, r api.GetDeadLetterRequestObject) (api.GetDeadLetterResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().GetDeadLetter, api.GetDeadLetterResponseObject(api.GetDeadLetter200JSONResponse{}))
}

// GetEvent calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) GetEvent(ctx context.Context, r api.GetEventRequestObject) (api.GetEventResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().GetEvent, api.GetEventResponseObject(api.GetEvent200JSONResponse{}))
}

// GetJob calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) GetJob(ctx context.Context, r api.GetJobRequestObject) (api.GetJobResponseObject, error) {
	return callDeprecated(ctx, r, s.bulk().GetJob, api.GetJobResponseObject(api.GetJob200JSONResponse{}))
}

// GetSaga calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) GetSaga(ctx context.Context, r api.GetSagaRequestObject) (api.GetSagaResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().GetSaga, api.GetSagaResponseObject(api.GetSaga200JSONResponse{}))
}

// GetSubscription calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) GetSubscription(ctx context.Context, r api.GetSubscriptionRequestObject) (api.GetSubscriptionResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().GetSubscription, api.GetSubscriptionResponseObject(api.GetSubscription200JSONResponse{}))
}

// ListAudit calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListAudit(ctx context.Context, r api.ListAuditRequestObject) (api.ListAuditResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ListAudit, api.ListAuditResponseObject(api.ListAudit200JSONResponse{}))
}

// ListCommands calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListCommands(ctx context.Context, r api.ListCommandsRequestObject) (api.ListCommandsResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ListCommands, api.ListCommandsResponseObject(api.ListCommands200JSONResponse{}))
}

// ListDeadLetters calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListDeadLetters(ctx context.Context, r api.ListDeadLettersRequestObject) (api.ListDeadLettersResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ListDeadLetters, api.ListDeadLettersResponseObject(api.ListDeadLetters200JSONResponse{}))
}

// ListEvents calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListEvents(ctx context.Context, r api.ListEventsRequestObject) (api.ListEventsResponseObject, error) {
	p := r.Params
	list := handler.In[client.ListEventsParams, handler.None]{Params: client.ListEventsParams{
		Limit: p.Limit, Cursor: p.Cursor, AggregateId: p.AggregateId, IdempotencyKey: p.IdempotencyKey, TraceId: p.TraceId, CreatedFrom: p.CreatedFrom, CreatedTo: p.CreatedTo,
	}}
	if p.Status != "" {
		list.Params.Status = client.Statuses{client.EventStatus(p.Status)}
	}
	for _, v := range []struct {
		to   *[]string
		from string
	}{{&list.Params.Consumer, p.Consumer}, {&list.Params.EventType, p.EventType}, {&list.Params.AggregateType, p.AggregateType}} {
		if v.from != "" {
			*v.to = []string{v.from}
		}
	}
	return callDeprecated(ctx, list, s.ops().ListEvents, api.ListEventsResponseObject(api.ListEvents200JSONResponse{}))
}

// ListJobs calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListJobs(ctx context.Context, r api.ListJobsRequestObject) (api.ListJobsResponseObject, error) {
	return callDeprecated(ctx, r, s.bulk().ListJobs, api.ListJobsResponseObject(api.ListJobs200JSONResponse{}))
}

// ListRelays calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListRelays(ctx context.Context, r api.ListRelaysRequestObject) (api.ListRelaysResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ListRelays, api.ListRelaysResponseObject(api.ListRelays200JSONResponse{}))
}

// ListSagas calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListSagas(ctx context.Context, r api.ListSagasRequestObject) (api.ListSagasResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ListSagas, api.ListSagasResponseObject(api.ListSagas200JSONResponse{}))
}

// ListSubscriptions calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListSubscriptions(ctx context.Context, r api.ListSubscriptionsRequestObject) (api.ListSubscriptionsResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ListSubscriptions, api.ListSubscriptionsResponseObject(api.ListSubscriptions200JSONResponse{}))
}

// PauseSubscription calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) PauseSubscription(ctx context.Context, r api.PauseSubscriptionRequestObject) (api.PauseSubscriptionResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().PauseSubscription, api.PauseSubscriptionResponseObject(api.PauseSubscription200JSONResponse{}))
}

// ReplayCommand calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ReplayCommand(ctx context.Context, r api.ReplayCommandRequestObject) (api.ReplayCommandResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ReplayCommand, api.ReplayCommandResponseObject(api.ReplayCommand200JSONResponse{}))
}

// ReplayCommands calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ReplayCommands(ctx context.Context, r api.ReplayCommandsRequestObject) (api.ReplayCommandsResponseObject, error) {
	return callDeprecated(ctx, r, s.bulk().ReplayCommands, api.ReplayCommandsResponseObject(api.ReplayCommands200JSONResponse{}), api.ReplayCommandsResponseObject(api.ReplayCommands202JSONResponse{}))
}

// ReplayDeadLetter calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ReplayDeadLetter(ctx context.Context, r api.ReplayDeadLetterRequestObject) (api.ReplayDeadLetterResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ReplayDeadLetter, api.ReplayDeadLetterResponseObject(api.ReplayDeadLetter200JSONResponse{}))
}

// ReplayDeadLetters calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ReplayDeadLetters(ctx context.Context, r api.ReplayDeadLettersRequestObject) (api.ReplayDeadLettersResponseObject, error) {
	return callDeprecated(ctx, r, s.bulk().ReplayDeadLetters, api.ReplayDeadLettersResponseObject(api.ReplayDeadLetters200JSONResponse{}), api.ReplayDeadLettersResponseObject(api.ReplayDeadLetters202JSONResponse{}))
}

// ReplayEvent calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ReplayEvent(ctx context.Context, r api.ReplayEventRequestObject) (api.ReplayEventResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ReplayEvent, api.ReplayEventResponseObject(api.ReplayEvent200JSONResponse{}))
}

// ReplayEvents calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ReplayEvents(ctx context.Context, r api.ReplayEventsRequestObject) (api.ReplayEventsResponseObject, error) {
	return callDeprecated(ctx, r, s.bulk().ReplayEvents, api.ReplayEventsResponseObject(api.ReplayEvents200JSONResponse{}), api.ReplayEventsResponseObject(api.ReplayEvents202JSONResponse{}))
}

// ReplaySaga calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ReplaySaga(ctx context.Context, r api.ReplaySagaRequestObject) (api.ReplaySagaResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ReplaySaga, api.ReplaySagaResponseObject(api.ReplaySaga200JSONResponse{}))
}

// ResumeSubscription calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ResumeSubscription(ctx context.Context, r api.ResumeSubscriptionRequestObject) (api.ResumeSubscriptionResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ResumeSubscription, api.ResumeSubscriptionResponseObject(api.ResumeSubscription200JSONResponse{}))
}

// RunCommand calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) RunCommand(ctx context.Context, r api.RunCommandRequestObject) (api.RunCommandResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().RunCommand, api.RunCommandResponseObject(api.RunCommand200JSONResponse{}))
}

// SkipCommand calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) SkipCommand(ctx context.Context, r api.SkipCommandRequestObject) (api.SkipCommandResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().SkipCommand, api.SkipCommandResponseObject(api.SkipCommand200JSONResponse{}))
}

// SkipEvent calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) SkipEvent(ctx context.Context, r api.SkipEventRequestObject) (api.SkipEventResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().SkipEvent, api.SkipEventResponseObject(api.SkipEvent200JSONResponse{}))
}

// SkipSagaStep calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) SkipSagaStep(ctx context.Context, r api.SkipSagaStepRequestObject) (api.SkipSagaStepResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().SkipSagaStep, api.SkipSagaStepResponseObject(api.SkipSagaStep200JSONResponse{}))
}

// SucceedCommand calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) SucceedCommand(ctx context.Context, r api.SucceedCommandRequestObject) (api.SucceedCommandResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().SucceedCommand, api.SucceedCommandResponseObject(api.SucceedCommand200JSONResponse{}))
}

// SummarizeCommands calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) SummarizeCommands(ctx context.Context, r api.SummarizeCommandsRequestObject) (api.SummarizeCommandsResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().SummarizeCommands, api.SummarizeCommandsResponseObject(api.SummarizeCommands200JSONResponse{}))
}

// SummarizeEvents calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) SummarizeEvents(ctx context.Context, r api.SummarizeEventsRequestObject) (api.SummarizeEventsResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().SummarizeEvents, api.SummarizeEventsResponseObject(api.SummarizeEvents200JSONResponse{}))
}

// Trace calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) Trace(ctx context.Context, r api.TraceRequestObject) (api.TraceResponseObject, error) {
	return callDeprecated(ctx, r, s.trace().Trace, api.TraceResponseObject(api.Trace200JSONResponse{}))
}

// An Actor is the caller of an operation. No function takes or returns it; it remains so that programs that name it compile.
type Actor struct {
	Name    string // the token's name, or the user that a trusted proxy names; "anonymous" in dev
	TokenID string // "" in dev
}
