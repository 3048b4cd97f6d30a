package admin

import (
	"context"
	"encoding/json"
	"fmt"

	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/spec"
)

// apiHandlers are the handlers of all operations, by their group.
type apiHandlers struct {
	Ops      *opsHandlers
	Bulk     *bulkHandlers
	Webhooks *webhookHandlers
	Trace    *traceHandlers
	Overview *overviewHandlers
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
func (h apiHandlers) operations() map[string]route {
	return h.withExports(map[string]route{
		"cancelJob":                  on(h.Bulk.cancelJob),
		"cancelScheduledEvent":       on(h.Ops.cancelScheduledEvent),
		"createNotificationRule":     on(h.Ops.createNotificationRule),
		"createSession":              on(h.createSession),
		"createWebhookEndpoint":      on(h.Webhooks.createWebhookEndpoint),
		"deleteNotificationRule":     on(h.Ops.deleteNotificationRule),
		"deleteSession":              on(h.deleteSession),
		"deleteWebhookEndpoint":      on(h.Webhooks.deleteWebhookEndpoint),
		"deleteWebhookEventType":     on(h.Webhooks.deleteWebhookEventType),
		"disableWebhookEndpoint":     on(h.Webhooks.disableWebhookEndpoint),
		"discardDeadLetter":          on(h.Ops.discardDeadLetter),
		"discardDeadLetters":         on(h.Bulk.discardDeadLetters),
		"dispatchEvent":              on(h.Ops.dispatchEvent),
		"dispatchEvents":             on(h.Bulk.dispatchEvents),
		"enableWebhookEndpoint":      on(h.Webhooks.enableWebhookEndpoint),
		"enqueueCommand":             on(h.Ops.enqueueCommand),
		"enqueueEvent":               on(h.Ops.enqueueEvent),
		"failCommand":                on(h.Ops.failCommand),
		"failCommands":               on(h.Bulk.failCommands),
		"failEvent":                  on(h.Ops.failEvent),
		"failEvents":                 on(h.Bulk.failEvents),
		"getCharts":                  on(h.Overview.getCharts),
		"getCommand":                 on(h.Ops.getCommand),
		"getDeadLetter":              on(h.Ops.getDeadLetter),
		"getDoctorReport":            on(h.Overview.getDoctorReport),
		"getEvent":                   on(h.Ops.getEvent),
		"getJob":                     on(h.Bulk.getJob),
		"getMe":                      on(h.Ops.getMe),
		"getNotificationRule":        on(h.Ops.getNotificationRule),
		"getOverview":                on(h.Overview.getOverview),
		"getSaga":                    on(h.Ops.getSaga),
		"getSubscription":            on(h.Ops.getSubscription),
		"getWebhookAsyncAPI":         on(h.Webhooks.getWebhookAsyncAPI),
		"getWebhookEndpoint":         on(h.Webhooks.getWebhookEndpointOrCopy),
		"getWebhookStats":            on(h.Webhooks.getWebhookStats),
		"listAudit":                  on(h.Ops.listAudit),
		"listCommands":               on(h.Ops.listCommands),
		"listDeadLetters":            on(h.Ops.listDeadLetters),
		"listEvents":                 on(h.Ops.listEvents),
		"listFailedAgain":            on(h.Bulk.listFailedAgain),
		"listFailureGroups":          on(h.Ops.listFailureGroups),
		"listJobs":                   on(h.Bulk.listJobs),
		"listNotificationRules":      on(h.Ops.listNotificationRules),
		"listRates":                  on(h.Overview.listRates),
		"listRelays":                 on(h.Ops.listRelays),
		"listSagas":                  on(h.Ops.listSagas),
		"listScheduledEvents":        on(h.Ops.listScheduledEvents),
		"listSubscriptions":          on(h.Ops.listSubscriptions),
		"listWebhookDeliveries":      on(h.Webhooks.listWebhookDeliveries),
		"listWebhookEndpoints":       on(h.Webhooks.listWebhookEndpointsOrCopy),
		"listWebhookEventTypes":      on(h.Webhooks.listWebhookEventTypes),
		"moveScheduledEvent":         on(h.Ops.moveScheduledEvent),
		"pauseJob":                   on(h.Bulk.pauseJob),
		"pauseSubscription":          on(h.Ops.pauseSubscription),
		"pingWebhookEndpoint":        on(h.Webhooks.pingWebhookEndpoint),
		"putWebhookEventType":        on(h.Webhooks.putWebhookEventType),
		"redeliverToWebhookEndpoint": on(h.Webhooks.redeliverToWebhookEndpoint),
		"replaceEvent":               on(h.Ops.replaceEvent),
		"replayCommand":              on(h.Ops.replayCommand),
		"replayCommands":             on(h.Bulk.replayCommands),
		"replayDeadLetter":           on(h.Ops.replayDeadLetter),
		"replayDeadLetters":          on(h.Bulk.replayDeadLetters),
		"replayEvent":                on(h.Ops.replayEvent),
		"replayEvents":               on(h.Bulk.replayEvents),
		"replaySaga":                 on(h.Ops.replaySaga),
		"replayToWebhookEndpoint":    on(h.Webhooks.replayToWebhookEndpoint),
		"resumeJob":                  on(h.Bulk.resumeJob),
		"resumeSubscription":         on(h.Ops.resumeSubscription),
		"rotateWebhookSecret":        on(h.Webhooks.rotateWebhookSecret),
		"runCommand":                 on(h.Ops.runCommand),
		"searchWebhookDeliveries":    on(h.Webhooks.searchWebhookDeliveries),
		"skipCommand":                on(h.Ops.skipCommand),
		"skipCommands":               on(h.Bulk.skipCommands),
		"skipEvent":                  on(h.Ops.skipEvent),
		"skipEvents":                 on(h.Bulk.skipEvents),
		"skipSagaStep":               on(h.Ops.skipSagaStep),
		"succeedCommand":             on(h.Ops.succeedCommand),
		"succeedCommands":            on(h.Bulk.succeedCommands),
		"summarizeCommands":          on(h.Ops.summarizeCommands),
		"summarizeEvents":            on(h.Ops.summarizeEvents),
		"testNotificationRule":       on(h.Ops.testNotificationRule),
		"trace":                      on(h.Trace.traceAnyForm),
		"updateNotificationRule":     on(h.Ops.updateNotificationRule),
		"updateWebhookEndpoint":      on(h.Webhooks.updateWebhookEndpoint),
	})
}
