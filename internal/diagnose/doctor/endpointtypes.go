package doctor

import (
	"context"
	"slices"

	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/webhooks/endpoints"
)

// checkEndpointTypes reports the endpoints that name a published type, but take only written events.
var checkEndpointTypes = check{"topics.unsubscribed", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	if e.topics == nil || len(subscribers.Published(e.topics.Reports)) == 0 {
		return nil, nil
	}
	all, _ := endpoints.NewRegistry(e.m).List(ctx) // not every NATS user may read them
	all = slices.DeleteFunc(all, func(endpoint endpoints.Endpoint) bool { return endpoint.TakesTopics() })
	routes := map[topicwatch.Route]bool{}
	for _, endpoint := range all {
		for _, consumer := range endpoint.Consumers {
			for _, eventType := range endpoint.Types {
				routes[topicwatch.Route{Consumer: consumer, Type: eventType}] = true
			}
		}
	}
	missed, err := e.topics.ReadMissed(ctx, e.read, e.Schema, routes)
	for _, endpoint := range all {
		types := slices.DeleteFunc(slices.Clone(endpoint.Types), func(eventType string) bool {
			return slices.ContainsFunc(endpoint.Consumers, func(consumer string) bool { return !missed[topicwatch.Route{Consumer: consumer, Type: eventType}] })
		})
		if len(types) == 0 {
			continue
		}
		f := ok("endpoint %s: it gets no published events of %s, because it takes only written ones", endpoint.Name, joinFirstFew(types, ", ")).
			fact(EndpointFact, endpoint.Name).fact("types", types).advises(advice.WrittenOnly).
			level(Warning, "create it again with --topic in place of --type; a tenant's token needs --subscriber %s for that", endpoints.TopicsConsumer)
		f.Subject = endpoint.ID
		findings = append(findings, f)
	}
	return truncateEndpoints(findings), err
}}
