package mesh

import (
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/taps"
)

// Tap makes a subscriber that gets another subscriber's events, under a name of its own: for analytics, a cache or a
// partner. Taps of one name are merged, so one tap may listen to many subscribers:
//
//	m.Handle(mesh.Tap("analytics", mesh.Handle(OrderPlaced.For("orders"), count)))
//
// The relay gives the tap a copy of each event whose type it handles, from its [Start] on. So a tap has its own rows,
// retries and settings, and its outcome does not change the original's state. Operators find the copies under the
// consumer analytics-on-orders. The handler gets the original's consumer, id, key and sequence. An event's own
// MaxAttempts does not apply to its copies.
//
// If a consumer has taps and no owner, its written events count as handled. An owner that starts later still gets those
// whose rows exist.
func Tap(name string, s Subscription) Subscription {
	s.Name = name
	s.tap = name
	return s
}

// routed returns the subscription with the routes that the engine runs. Those of a tap have its own consumers.
func (s Subscription) routed() (routed Subscription, sources map[string]string) {
	if s.tap == "" {
		return s, nil
	}
	sources = map[string]string{}
	for r := range s.routes {
		sources[taps.Consumer(s.tap, r.Consumer)] = r.Consumer
	}
	s.routes = tapped(s.tap, s.routes)
	s.databases = tapped(s.tap, s.databases)
	s.onExhausted = tapped(s.tap, s.onExhausted)
	return s, sources
}

func tapped[V any](tap string, byRoute map[consume.Route]V) map[consume.Route]V {
	if byRoute == nil {
		return nil
	}
	own := map[consume.Route]V{}
	for r, v := range byRoute {
		own[consume.Route{Consumer: taps.Consumer(tap, r.Consumer), EventType: r.EventType}] = v
	}
	return own
}
