package server

import (
	"context"
	"encoding/json"
	"fmt"

	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/contracts"
	"jetmesh/admin/internal/flowops"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/meshmap"
	"jetmesh/admin/internal/ops"
	"jetmesh/admin/internal/overview"
	"jetmesh/admin/internal/spec"
	"jetmesh/admin/internal/trace"
	"jetmesh/admin/internal/typedocs"
	"jetmesh/admin/internal/webhooks"
	"jetmesh/internal/recurring"
)

// Handlers holds the handlers of all operations, by package.
type Handlers struct {
	Ops       *ops.Handlers
	Bulk      *bulk.Handlers
	Webhooks  *webhooks.Handlers
	Flows     *flowops.Handlers
	Trace     *trace.Handlers
	Overview  *overview.Handlers
	Map       *meshmap.Handlers
	Types     *typedocs.Handlers
	Contracts *contracts.Handlers
}

// A route decodes a validated request and calls its operation's handler.
type route func(ctx context.Context, x *exchange) (handler.Out, error)

// routeTo returns the route for a handler.
func routeTo[P, B any](do func(context.Context, handler.In[P, B]) (handler.Out, error)) route {
	return func(ctx context.Context, x *exchange) (handler.Out, error) {
		r := handler.In[P, B]{Body: new(B)}
		given, err := x.parameters()
		if err != nil {
			return handler.Out{}, err
		}
		for _, to := range []any{&r, &r.Params} {
			if err := json.Unmarshal(given, to); err != nil {
				return handler.Out{}, fmt.Errorf("admin: the parameters of %s: %w", x.op.ID, err)
			}
		}
		if x.op.Body != nil && len(x.body) > 0 {
			if err := json.Unmarshal(spec.CanonicalJSON("", x.op.Body, x.body), r.Body); err != nil {
				return handler.Out{}, fmt.Errorf("admin: the body of %s: %w", x.op.ID, err)
			}
		}
		done, err := do(ctx, r)
		return done, x.explainConflict(ctx, err)
	}
}

// operations maps each operationId in openapi.yaml to its route.
func (h Handlers) operations() map[string]route {
	return h.withExports(map[string]route{
		"cancelJob":                  routeTo(h.Bulk.CancelJob),
		"cancelRun":                  routeTo(h.Ops.CancelRun),
		"cancelRunAndSkip":           routeTo(h.Ops.CancelRunAndSkip),
		"cancelScheduledEvent":       routeTo(h.Ops.CancelScheduledEvent),
		"checkContracts":             routeTo(h.Contracts.CheckContracts),
		"countEvents":                routeTo(h.Ops.CountEvents),
		"createNotificationRule":     routeTo(h.Ops.CreateNotificationRule),
		"createSession":              routeTo(h.createSession),
		"createWebhookEndpoint":      routeTo(h.Webhooks.CreateWebhookEndpoint),
		"deleteNotificationRule":     routeTo(h.Ops.DeleteNotificationRule),
		"deleteSession":              routeTo(h.deleteSession),
		"deleteWebhookEndpoint":      routeTo(h.Webhooks.DeleteWebhookEndpoint),
		"deleteWebhookEventType":     routeTo(h.Webhooks.DeleteWebhookEventType),
		"disableWebhookEndpoint":     routeTo(h.Webhooks.DisableWebhookEndpoint),
		"discardDeadLetter":          routeTo(h.Ops.DiscardDeadLetter),
		"discardDeadLetters":         routeTo(h.Bulk.DiscardDeadLetters),
		"dispatchEvent":              routeTo(h.Ops.DispatchEvent),
		"dispatchEvents":             routeTo(h.Bulk.DispatchEvents),
		"enableWebhookEndpoint":      routeTo(h.Webhooks.EnableWebhookEndpoint),
		"enqueueCommand":             routeTo(h.Ops.EnqueueCommand),
		"enqueueEvent":               routeTo(h.Ops.EnqueueEvent),
		"eraseAggregate":             routeTo(h.Bulk.EraseAggregate),
		"failCommand":                routeTo(h.Ops.FailCommand),
		"failCommands":               routeTo(h.Bulk.FailCommands),
		"failEvent":                  routeTo(h.Ops.FailEvent),
		"exportContracts":            routeTo(h.Types.ExportContracts),
		"failEvents":                 routeTo(h.Bulk.FailEvents),
		"getCharts":                  routeTo(h.Overview.GetCharts),
		"getCommand":                 routeTo(h.Ops.GetCommand),
		"getContracts":               routeTo(h.Contracts.GetContracts),
		"getDeadLetter":              routeTo(h.Ops.GetDeadLetter),
		"getDoctorReport":            routeTo(h.Overview.GetDoctorReport),
		"getEvent":                   routeTo(h.Ops.GetEvent),
		"getFailureOrigin":           routeTo(h.Ops.GetFailureOrigin),
		"getFlow":                    routeTo(h.Flows.GetFlow),
		"getJob":                     routeTo(h.Bulk.GetJob),
		"getMap":                     routeTo(h.Map.GetMap),
		"getMe":                      routeTo(h.Ops.GetMe),
		"getNotificationRule":        routeTo(h.Ops.GetNotificationRule),
		"getOverview":                routeTo(h.Overview.GetOverview),
		"getPublishedEvent":          routeTo(h.Ops.GetPublishedEvent),
		"getSaga":                    routeTo(h.Ops.GetSaga),
		"getSubscription":            routeTo(h.Overview.WithEarlierRunTime(h.Ops.GetSubscription)),
		"getTraffic":                 routeTo(h.Map.GetTraffic),
		"getTypeFields":              routeTo(h.Types.GetTypeFields),
		"getWebhookAsyncAPI":         routeTo(h.Webhooks.GetWebhookAsyncAPI),
		"getWebhookEndpoint":         routeTo(h.Webhooks.GetWebhookEndpointOrCopy),
		"getWebhookStats":            routeTo(h.Webhooks.GetWebhookStats),
		"listAudit":                  routeTo(h.Ops.ListAudit),
		"listCommands":               routeTo(h.Ops.ListCommands),
		"listDeadLetters":            routeTo(h.Ops.ListDeadLetters),
		"listEvents":                 routeTo(h.Ops.ListEvents),
		"listFailedAgain":            routeTo(h.Bulk.ListFailedAgain),
		"listFailureGroups":          routeTo(h.Ops.ListFailureGroups),
		"listFlows":                  routeTo(h.Flows.ListFlows),
		"listJobEvents":              routeTo(h.Bulk.ListJobEvents),
		"listJobs":                   routeTo(h.Bulk.ListJobs),
		"listNotificationRules":      routeTo(h.Ops.ListNotificationRules),
		"listOutboxes":               routeTo(h.Ops.ListOutboxes),
		"listPublishedEvents":        routeTo(h.Ops.ListPublishedEvents),
		"listRates":                  routeTo(h.Overview.ListRates),
		"listRelays":                 routeTo(h.Ops.ListRelays),
		"listSagas":                  routeTo(h.Ops.ListSagas),
		"listScheduledEvents":        routeTo(h.Ops.ListScheduledEvents),
		"listServices":               routeTo(h.Ops.ListServices),
		"listSkips":                  routeTo(h.Bulk.ListSkips),
		"listSubscriptions":          routeTo(h.Ops.ListSubscriptions),
		"listTopics":                 routeTo(h.Ops.ListTopics),
		"listWebhookDeliveries":      routeTo(h.Webhooks.ListWebhookDeliveries),
		"listWebhookEndpoints":       routeTo(h.Webhooks.ListWebhookEndpointsOrCopy),
		"listWebhookEventTypes":      routeTo(h.Webhooks.ListWebhookEventTypes),
		"moveScheduledEvent":         routeTo(h.Ops.MoveScheduledEvent),
		"pauseJob":                   routeTo(h.Bulk.PauseJob),
		"pauseSubscription":          routeTo(h.Ops.PauseSubscription),
		"pingWebhookEndpoint":        routeTo(h.Webhooks.PingWebhookEndpoint),
		"putWebhookEventType":        routeTo(h.Webhooks.PutWebhookEventType),
		"rebuildSubscriber":          routeTo(h.Ops.RebuildSubscriber),
		"redeliverToWebhookEndpoint": routeTo(h.Webhooks.RedeliverToWebhookEndpoint),
		"replaceEvent":               routeTo(h.Ops.ReplaceEvent),
		"replayCommand":              routeTo(h.Ops.ReplayCommand),
		"replayCommands":             routeTo(h.Bulk.ReplayCommands),
		"replayDeadLetter":           routeTo(h.Ops.ReplayDeadLetter),
		"replayDeadLetters":          routeTo(h.Bulk.ReplayDeadLetters),
		"replayEvent":                routeTo(h.Ops.ReplayEvent),
		"replayEvents":               routeTo(h.Bulk.ReplayEvents),
		"replaySaga":                 routeTo(h.Ops.ReplaySaga),
		"replayToWebhookEndpoint":    routeTo(h.Webhooks.ReplayToWebhookEndpoint),
		"resolveFlow":                routeTo(h.Flows.ResolveFlow),
		"resumeJob":                  routeTo(h.Bulk.ResumeJob),
		"resumeSubscription":         routeTo(h.Ops.ResumeSubscription),
		"retireOutbox":               routeTo(h.Ops.RetireOutbox),
		"retryFlow":                  routeTo(h.Flows.RetryFlow),
		"rotateWebhookSecret":        routeTo(h.Webhooks.RotateWebhookSecret),
		"runCommand":                 routeTo(h.Ops.RunCommand),
		"searchWebhookDeliveries":    routeTo(h.Webhooks.SearchWebhookDeliveries),
		"setTopicRetention":          routeTo(h.Ops.SetTopicRetention),
		"skipCommand":                routeTo(h.Ops.SkipCommand),
		"skipCommands":               routeTo(h.Bulk.SkipCommands),
		"skipEvent":                  routeTo(h.Ops.SkipEvent),
		"skipEvents":                 routeTo(h.Bulk.SkipEvents),
		"skipFlowUndo":               routeTo(h.Flows.SkipFlowUndo),
		"skipSagaStep":               routeTo(h.Ops.SkipSagaStep),
		"subscribeToTopic":           routeTo(h.Ops.SubscribeToTopic),
		"succeedCommand":             routeTo(h.Ops.SucceedCommand),
		"succeedCommands":            routeTo(h.Bulk.SucceedCommands),
		"summarizeCommands":          routeTo(h.Ops.SummarizeCommands),
		"summarizeEvents":            routeTo(h.Ops.SummarizeEvents),
		"testNotificationRule":       routeTo(h.Ops.TestNotificationRule),
		"trace":                      routeTo(h.Trace.TraceAnyForm),
		"traceTree":                  routeTo(h.Trace.Tree),
		"undoFlow":                   routeTo(h.Flows.UndoFlow),
		"unsubscribeFromTopic":       routeTo(h.Ops.UnsubscribeFromTopic),
		"getContractEvidence":        routeTo(h.Contracts.GetContractEvidence),
		"pushContracts":              routeTo(h.Contracts.PushContracts),
		"removeContracts":            routeTo(h.Contracts.RemoveContracts),
		"tryContracts":               routeTo(h.Contracts.TryContracts),
		"waitForEvent":               routeTo(h.Ops.WaitForEvent),
		"listRecurringEvents":        routeTo(h.Ops.ListRecurringEvents),
		"getRecurringEvent":          routeTo(h.Ops.GetRecurringEvent),
		"pauseRecurringEvent":        routeTo(h.Ops.ChangeRecurringEvent(recurring.Store.Pause)),
		"resumeRecurringEvent":       routeTo(h.Ops.ChangeRecurringEvent(recurring.Store.Resume)),
		"runRecurringEvent":          routeTo(h.Ops.ChangeRecurringEvent(recurring.Store.Run)),
		"removeRecurringEvent":       routeTo(h.Ops.ChangeRecurringEvent(recurring.Store.Remove)),
		"updateNotificationRule":     routeTo(h.Ops.UpdateNotificationRule),
		"updateWebhookEndpoint":      routeTo(h.Webhooks.UpdateWebhookEndpoint),
	})
}
