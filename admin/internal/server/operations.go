package server

import (
	"context"
	"encoding/json"
	"fmt"

	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/ops"
	"jetmesh/admin/internal/overview"
	"jetmesh/admin/internal/spec"
	"jetmesh/admin/internal/trace"
	"jetmesh/admin/internal/webhooks"
)

// APIHandlers are the handlers of all operations, by their group.
type APIHandlers struct {
	Ops      *ops.OpsHandlers
	Bulk     *bulk.BulkHandlers
	Webhooks *webhooks.WebhookHandlers
	Trace    *trace.TraceHandlers
	Overview *overview.OverviewHandlers
}

// A route does an operation.
type route func(ctx context.Context, x *exchange) (handler.Out, error)

// on makes a route of a method.
func on[P, B any](do func(context.Context, handler.In[P, B]) (handler.Out, error)) route {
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

// operations are the methods of openapi.yaml's operations, by their id.
func (h APIHandlers) operations() map[string]route {
	return h.withExports(map[string]route{
		"cancelJob":                  on(h.Bulk.CancelJob),
		"cancelScheduledEvent":       on(h.Ops.CancelScheduledEvent),
		"createNotificationRule":     on(h.Ops.CreateNotificationRule),
		"createSession":              on(h.createSession),
		"createWebhookEndpoint":      on(h.Webhooks.CreateWebhookEndpoint),
		"deleteNotificationRule":     on(h.Ops.DeleteNotificationRule),
		"deleteSession":              on(h.deleteSession),
		"deleteWebhookEndpoint":      on(h.Webhooks.DeleteWebhookEndpoint),
		"deleteWebhookEventType":     on(h.Webhooks.DeleteWebhookEventType),
		"disableWebhookEndpoint":     on(h.Webhooks.DisableWebhookEndpoint),
		"discardDeadLetter":          on(h.Ops.DiscardDeadLetter),
		"discardDeadLetters":         on(h.Bulk.DiscardDeadLetters),
		"dispatchEvent":              on(h.Ops.DispatchEvent),
		"dispatchEvents":             on(h.Bulk.DispatchEvents),
		"enableWebhookEndpoint":      on(h.Webhooks.EnableWebhookEndpoint),
		"enqueueCommand":             on(h.Ops.EnqueueCommand),
		"enqueueEvent":               on(h.Ops.EnqueueEvent),
		"failCommand":                on(h.Ops.FailCommand),
		"failCommands":               on(h.Bulk.FailCommands),
		"failEvent":                  on(h.Ops.FailEvent),
		"failEvents":                 on(h.Bulk.FailEvents),
		"getCharts":                  on(h.Overview.GetCharts),
		"getCommand":                 on(h.Ops.GetCommand),
		"getDeadLetter":              on(h.Ops.GetDeadLetter),
		"getDoctorReport":            on(h.Overview.GetDoctorReport),
		"getEvent":                   on(h.Ops.GetEvent),
		"getJob":                     on(h.Bulk.GetJob),
		"getMe":                      on(h.Ops.GetMe),
		"getNotificationRule":        on(h.Ops.GetNotificationRule),
		"getOverview":                on(h.Overview.GetOverview),
		"getSaga":                    on(h.Ops.GetSaga),
		"getSubscription":            on(h.Ops.GetSubscription),
		"getWebhookAsyncAPI":         on(h.Webhooks.GetWebhookAsyncAPI),
		"getWebhookEndpoint":         on(h.Webhooks.GetWebhookEndpointOrCopy),
		"getWebhookStats":            on(h.Webhooks.GetWebhookStats),
		"listAudit":                  on(h.Ops.ListAudit),
		"listCommands":               on(h.Ops.ListCommands),
		"listDeadLetters":            on(h.Ops.ListDeadLetters),
		"listEvents":                 on(h.Ops.ListEvents),
		"listFailedAgain":            on(h.Bulk.ListFailedAgain),
		"listFailureGroups":          on(h.Ops.ListFailureGroups),
		"listJobs":                   on(h.Bulk.ListJobs),
		"listNotificationRules":      on(h.Ops.ListNotificationRules),
		"listRates":                  on(h.Overview.ListRates),
		"listRelays":                 on(h.Ops.ListRelays),
		"listSagas":                  on(h.Ops.ListSagas),
		"listScheduledEvents":        on(h.Ops.ListScheduledEvents),
		"listSubscriptions":          on(h.Ops.ListSubscriptions),
		"listWebhookDeliveries":      on(h.Webhooks.ListWebhookDeliveries),
		"listWebhookEndpoints":       on(h.Webhooks.ListWebhookEndpointsOrCopy),
		"listWebhookEventTypes":      on(h.Webhooks.ListWebhookEventTypes),
		"moveScheduledEvent":         on(h.Ops.MoveScheduledEvent),
		"pauseJob":                   on(h.Bulk.PauseJob),
		"pauseSubscription":          on(h.Ops.PauseSubscription),
		"pingWebhookEndpoint":        on(h.Webhooks.PingWebhookEndpoint),
		"putWebhookEventType":        on(h.Webhooks.PutWebhookEventType),
		"redeliverToWebhookEndpoint": on(h.Webhooks.RedeliverToWebhookEndpoint),
		"replaceEvent":               on(h.Ops.ReplaceEvent),
		"replayCommand":              on(h.Ops.ReplayCommand),
		"replayCommands":             on(h.Bulk.ReplayCommands),
		"replayDeadLetter":           on(h.Ops.ReplayDeadLetter),
		"replayDeadLetters":          on(h.Bulk.ReplayDeadLetters),
		"replayEvent":                on(h.Ops.ReplayEvent),
		"replayEvents":               on(h.Bulk.ReplayEvents),
		"replaySaga":                 on(h.Ops.ReplaySaga),
		"replayToWebhookEndpoint":    on(h.Webhooks.ReplayToWebhookEndpoint),
		"resumeJob":                  on(h.Bulk.ResumeJob),
		"resumeSubscription":         on(h.Ops.ResumeSubscription),
		"rotateWebhookSecret":        on(h.Webhooks.RotateWebhookSecret),
		"runCommand":                 on(h.Ops.RunCommand),
		"searchWebhookDeliveries":    on(h.Webhooks.SearchWebhookDeliveries),
		"skipCommand":                on(h.Ops.SkipCommand),
		"skipCommands":               on(h.Bulk.SkipCommands),
		"skipEvent":                  on(h.Ops.SkipEvent),
		"skipEvents":                 on(h.Bulk.SkipEvents),
		"skipSagaStep":               on(h.Ops.SkipSagaStep),
		"succeedCommand":             on(h.Ops.SucceedCommand),
		"succeedCommands":            on(h.Bulk.SucceedCommands),
		"summarizeCommands":          on(h.Ops.SummarizeCommands),
		"summarizeEvents":            on(h.Ops.SummarizeEvents),
		"testNotificationRule":       on(h.Ops.TestNotificationRule),
		"trace":                      on(h.Trace.TraceAnyForm),
		"updateNotificationRule":     on(h.Ops.UpdateNotificationRule),
		"updateWebhookEndpoint":      on(h.Webhooks.UpdateWebhookEndpoint),
	})
}
