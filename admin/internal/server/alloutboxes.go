package server

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/internal/across"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/idempotency"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/render"
)

// inAllOutboxes maps each operationId that accepts outbox=* to the route that answers for all outboxes.
func (h Handlers) inAllOutboxes() map[string]route {
	all := &across.Handlers{Deps: h.Ops.Deps}
	return map[string]route{
		"countEvents":                routeToAll(all.CountEvents),
		"eraseAggregate":             routeToAll(all.EraseAggregate),
		"getDoctorReport":            routeToAll(all.GetDoctorReport),
		"getEvent":                   routeToAll(all.GetEvent),
		"getFlow":                    routeToAll(all.GetFlow),
		"getOverview":                routeToAll(all.GetOverview),
		"getPublishedEvent":          routeToAll(all.GetPublishedEvent),
		"getSaga":                    routeToAll(all.GetSaga),
		"getSubscription":            routeTo(all.WithAllStates(h.Overview.WithEarlierRunTime(h.Ops.GetSubscription))),
		"listEvents":                 routeToAll(all.ListEvents),
		"listPublishedEvents":        routeToAll(all.ListPublishedEvents),
		"listRelays":                 routeToAll(all.ListRelays),
		"listServices":               routeToAll(all.ListServices),
		"listSubscriptions":          routeTo(all.WithAllStates(h.Ops.ListSubscriptions)),
		"redeliverToWebhookEndpoint": routeToAll(all.RedeliverToWebhookEndpoint),
		"replayToWebhookEndpoint":    routeToAll(all.ReplayToWebhookEndpoint),
		"setTopicRetention":          routeToAll(all.SetTopicRetention),
		"trace":                      routeToAll(all.Trace),
		"traceTree":                  routeTo(h.Trace.TreeInAllOutboxes),
	}
}

// routeToAll returns the route for a handler that passes the request on to each outbox.
func routeToAll(do func(context.Context, peers.Request) (handler.Out, error)) route {
	return func(ctx context.Context, x *exchange) (handler.Out, error) {
		query, err := url.ParseQuery(string(x.c.Request().URI().QueryString()))
		if err != nil {
			return handler.Out{}, err
		}
		query.Del("outbox")
		r := peers.Request{Method: x.op.Method, Path: strings.TrimPrefix(x.c.Path(), peers.BasePath), Query: query}
		if x.op.Body != nil {
			r.Header = http.Header{fiber.HeaderContentType: {render.MediaTypeJSON}}
			r.Body = x.body
			if key := unquoteKey(x.c.Get(idempotency.Header)); key != "" {
				r.Header.Set(idempotency.Header, idempotency.PartKey(key))
			}
		}
		return do(ctx, r)
	}
}
