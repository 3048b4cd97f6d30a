package webhook

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"jetmesh/internal/engine/defaults"
	"jetmesh/mesh"
)

// Owner makes an endpoint the handler of its consumers, so that a service in any language can handle events as signed
// HTTP requests. The response decides the event's status: 2xx means handled, 410 and 422 make it a dead letter, and
// everything else is retried. As for a Go handler, the retries last 23 hours unless MaxAttempts is set. Types, Match and
// Start must be empty, because an owner gets every event, starting with the oldest. Requests carry the event's headers;
// see [EventHeaderPrefix].
func Owner(cfg TapConfig) []mesh.Subscription {
	h, err := cfg.handler(true, nil)
	if err == nil && (len(cfg.Types) > 0 || cfg.Match != nil || cfg.Admit != nil) {
		err = &mesh.FieldError{Field: "types", Reason: "must be empty: an owner gets every event of its consumer"}
	}
	return cfg.subscriptions(h, err, func(consumer string) mesh.Subscription {
		s := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error { return h.deliverWhenReady(ctx, d) })
		s.Name = cmp.Or(cfg.Name, consumer)
		s.MaxAttempts = cfg.MaxAttempts
		s.Unordered = cfg.Unordered
		if cfg.MaxAttempts == 0 {
			s.RetryFor = defaults.RetryFor
		}
		return s
	})
}

// EventHeaderPrefix is added to the names of an event's headers in a request to an [Owner]: the header version is sent
// as Webhook-Header-Version. Values are percent-encoded like the aggregate id. Headers named webhook.* are never sent.
// If the headers exceed 4 KiB, the longest are omitted, and Webhook-Headers-Omitted says how many.
const EventHeaderPrefix = "Webhook-Header-"

// maxEventHeaderBytes keeps a request's headers below 8 KiB, the default limit of Tomcat and others.
const maxEventHeaderBytes = 4 << 10

// ownerRequestHeaders converts an event's headers to request headers for an [Owner].
func ownerRequestHeaders(headers map[string]string) map[string]string {
	size := func(key string) int { return len(EventHeaderPrefix) + len(key) + len(escape(headers[key])) }
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(headers)), func(key string) bool { return strings.HasPrefix(strings.ToLower(key), controlHeaderPrefix) })
	slices.SortFunc(keys, func(a, b string) int { return cmp.Or(cmp.Compare(size(a), size(b)), strings.Compare(a, b)) })
	passed, room := make(map[string]string, len(keys)), maxEventHeaderBytes
	for i, key := range keys {
		room -= size(key)
		if room < 0 {
			passed["Webhook-Headers-Omitted"] = strconv.Itoa(len(keys) - i)
			break
		}
		passed[EventHeaderPrefix+key] = headers[key]
	}
	return passed
}
