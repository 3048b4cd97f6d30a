package contracts

import (
	"slices"

	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// addEndpoints adds a reader for each webhook endpoint that owns a consumer, and one shared reader for the other
// endpoints of each consumer. It returns the names of the endpoints' subscriptions.
func (s *state) addEndpoints(list []endpoints.Endpoint) map[string]bool {
	names, listeners := map[string]bool{}, map[string][]*endpoints.Endpoint{}
	for i := range list {
		e := &list[i]
		name := endpoints.SubscriptionOf(e.ID)
		names[name] = true
		for _, consumer := range e.Consumers {
			s.hasSubscription[consumer] = true
			if e.Owner {
				s.addEndpointReader(shape.Reader{Consumer: consumer, Subscription: name, Unknown: reasonHTTPOwner}, e)
			} else {
				listeners[consumer] = append(listeners[consumer], e)
			}
		}
	}
	for consumer, all := range listeners {
		s.addEndpointReader(shape.Reader{Consumer: consumer, Subscription: endpointsName, Tap: true, Unknown: reasonEndpoint}, all...)
	}
	return names
}

func (s *state) addEndpointReader(r shape.Reader, list ...*endpoints.Endpoint) {
	r.Type = mesh.AnyType
	var named []string
	for _, e := range list {
		named = append(named, e.Types...)
	}
	if slices.ContainsFunc(list, func(e *endpoints.Endpoint) bool { return len(e.Types) == 0 }) {
		s.add(reader{Reader: r, running: true})
	}
	slices.Sort(named)
	named = slices.Compact(named)
	if len(named) > 0 {
		s.typedEndpoints = append(s.typedEndpoints, reader{Reader: r, running: true, takes: func(eventType string) bool { return webhook.MatchesType(named, eventType) }})
	}
}
