package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"

	"github.com/gofiber/fiber/v2"
)

// in is an operation's input, already authorised and validated.
type in[Params, Body any] struct {
	Id     string // Id, Seq and Name stand in the path
	Seq    int64
	Name   string
	Params Params // the query and the headers
	Body   *Body  // never nil
}

type none struct{}

// out is an operation's answer.
type out struct {
	Status         int // default 200
	ETag, Location string
	Cookie         *fiber.Cookie
	Body           any
}

// A handler does an operation.
type handler func(ctx context.Context, x *exchange) (out, error)

// on makes a handler of a method.
func on[P, B any](do func(context.Context, in[P, B]) (out, error)) handler {
	return func(ctx context.Context, x *exchange) (out, error) {
		r := in[P, B]{Body: new(B)}
		given, err := x.parameters()
		if err != nil {
			return out{}, err
		}
		for _, to := range []any{&r, &r.Params} {
			if err := json.Unmarshal(given, to); err != nil {
				return out{}, fmt.Errorf("admin: the parameters of %s: %w", x.op.id, err)
			}
		}
		if x.op.body != nil && len(x.body) > 0 {
			if err := json.Unmarshal(canonicalJSON("", x.op.body, x.body), r.Body); err != nil {
				return out{}, fmt.Errorf("admin: the body of %s: %w", x.op.id, err)
			}
		}
		done, err := do(ctx, r)
		return done, x.explainConflict(ctx, err)
	}
}

// parameters are those of the path, the query and the headers, as one JSON object.
func (x *exchange) parameters() ([]byte, error) {
	query, err := url.ParseQuery(string(x.c.Request().URI().QueryString()))
	if err != nil {
		return nil, err
	}
	given := map[string]any{}
	for _, p := range x.op.parameters {
		var text string
		switch p.in {
		case "path":
			if text, err = url.PathUnescape(x.values[p.name]); err != nil {
				return nil, err
			}
		case "query":
			text = canonicalText(p.name, p.schema, query.Get(p.name))
		case "header":
			text = x.c.Get(p.name)
		}
		switch {
		case p.list && len(query[p.name]) > 0:
			given[p.name] = query[p.name] // of strings
		case text != "":
			given[p.name], _ = p.value(text) // which was checked
		}
	}
	return json.Marshal(given)
}

// write sends the answer.
func (x *exchange) write(o out) error {
	c := x.c
	if e, ok := o.Body.(*export); ok {
		return e.send(c)
	}
	if o.Cookie != nil {
		x.setCookie(o.Cookie)
	}
	if o.ETag != "" {
		c.Set(fiber.HeaderETag, o.ETag)
	}
	if o.Location != "" {
		c.Location(o.Location)
	}
	if o.Status != 0 {
		c.Status(o.Status)
	}
	if len(x.a.cfg.HiddenFields) == 0 {
		return c.JSON(o.Body)
	}
	body := reflect.New(reflect.TypeOf(o.Body)) // of which fields can be changed
	body.Elem().Set(reflect.ValueOf(o.Body))
	hide(body, x.a.cfg.HiddenFields)
	x.a.hider.response(body)
	return c.JSON(body.Interface())
}

// operations are the methods of openapi.yaml's operations, by their id.
func (s *service) operations() map[string]handler {
	return s.withExports(map[string]handler{
		"cancelJob":                  on(s.cancelJob),
		"cancelScheduledEvent":       on(s.cancelScheduledEvent),
		"createNotificationRule":     on(s.createNotificationRule),
		"createSession":              on(s.createSession),
		"createWebhookEndpoint":      on(s.createWebhookEndpoint),
		"deleteNotificationRule":     on(s.deleteNotificationRule),
		"deleteSession":              on(s.deleteSession),
		"deleteWebhookEndpoint":      on(s.deleteWebhookEndpoint),
		"deleteWebhookEventType":     on(s.deleteWebhookEventType),
		"disableWebhookEndpoint":     on(s.disableWebhookEndpoint),
		"discardDeadLetter":          on(s.discardDeadLetter),
		"discardDeadLetters":         on(s.discardDeadLetters),
		"dispatchEvent":              on(s.dispatchEvent),
		"dispatchEvents":             on(s.dispatchEvents),
		"enableWebhookEndpoint":      on(s.enableWebhookEndpoint),
		"enqueueCommand":             on(s.enqueueCommand),
		"enqueueEvent":               on(s.enqueueEvent),
		"failCommand":                on(s.failCommand),
		"failCommands":               on(s.failCommands),
		"failEvent":                  on(s.failEvent),
		"failEvents":                 on(s.failEvents),
		"getCharts":                  on(s.getCharts),
		"getCommand":                 on(s.getCommand),
		"getDeadLetter":              on(s.getDeadLetter),
		"getDoctorReport":            on(s.getDoctorReport),
		"getEvent":                   on(s.getEvent),
		"getJob":                     on(s.getJob),
		"getMe":                      on(s.getMe),
		"getNotificationRule":        on(s.getNotificationRule),
		"getOverview":                on(s.getOverview),
		"getSaga":                    on(s.getSaga),
		"getSubscription":            on(s.getSubscription),
		"getWebhookAsyncAPI":         on(s.getWebhookAsyncAPI),
		"getWebhookEndpoint":         on(orCopy(s, s.getWebhookEndpoint, s.getCopiedEndpoint)),
		"getWebhookStats":            on(s.getWebhookStats),
		"listAudit":                  on(s.listAudit),
		"listCommands":               on(s.listCommands),
		"listDeadLetters":            on(s.listDeadLetters),
		"listEvents":                 on(s.listEvents),
		"listFailedAgain":            on(s.listFailedAgain),
		"listFailureGroups":          on(s.listFailureGroups),
		"listJobs":                   on(s.listJobs),
		"listNotificationRules":      on(s.listNotificationRules),
		"listRates":                  on(s.listRates),
		"listRelays":                 on(s.listRelays),
		"listSagas":                  on(s.listSagas),
		"listScheduledEvents":        on(s.listScheduledEvents),
		"listSubscriptions":          on(s.listSubscriptions),
		"listWebhookDeliveries":      on(s.listWebhookDeliveries),
		"listWebhookEndpoints":       on(orCopy(s, s.listWebhookEndpoints, s.listCopiedEndpoints)),
		"listWebhookEventTypes":      on(s.listWebhookEventTypes),
		"moveScheduledEvent":         on(s.moveScheduledEvent),
		"pauseJob":                   on(s.pauseJob),
		"pauseSubscription":          on(s.pauseSubscription),
		"pingWebhookEndpoint":        on(s.pingWebhookEndpoint),
		"putWebhookEventType":        on(s.putWebhookEventType),
		"redeliverToWebhookEndpoint": on(s.redeliverToWebhookEndpoint),
		"replaceEvent":               on(s.replaceEvent),
		"replayCommand":              on(s.replayCommand),
		"replayCommands":             on(s.replayCommands),
		"replayDeadLetter":           on(s.replayDeadLetter),
		"replayDeadLetters":          on(s.replayDeadLetters),
		"replayEvent":                on(s.replayEvent),
		"replayEvents":               on(s.replayEvents),
		"replaySaga":                 on(s.replaySaga),
		"replayToWebhookEndpoint":    on(s.replayToWebhookEndpoint),
		"resumeJob":                  on(s.resumeJob),
		"resumeSubscription":         on(s.resumeSubscription),
		"rotateWebhookSecret":        on(s.rotateWebhookSecret),
		"runCommand":                 on(s.runCommand),
		"searchWebhookDeliveries":    on(s.searchWebhookDeliveries),
		"skipCommand":                on(s.skipCommand),
		"skipCommands":               on(s.skipCommands),
		"skipEvent":                  on(s.skipEvent),
		"skipEvents":                 on(s.skipEvents),
		"skipSagaStep":               on(s.skipSagaStep),
		"succeedCommand":             on(s.succeedCommand),
		"succeedCommands":            on(s.succeedCommands),
		"summarizeCommands":          on(s.summarizeCommands),
		"summarizeEvents":            on(s.summarizeEvents),
		"testNotificationRule":       on(s.testNotificationRule),
		"trace":                      on(s.traceAnyForm),
		"updateNotificationRule":     on(s.updateNotificationRule),
		"updateWebhookEndpoint":      on(s.updateWebhookEndpoint),
	})
}
