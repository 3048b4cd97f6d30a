package topicwatch

import (
	"fmt"
	"maps"
	"slices"

	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
)

// WrittenOnly returns a problem for each consumer that handles a published type without subscribing to it, and whose
// subscription has never had an event. If it has, some service probably writes the type for it.
func (m *Mesh) WrittenOnly(durables []mesh.Durable, processes []roster.Process) (problems []Problem) {
	published := map[string]bool{}
	for _, r := range m.Reports {
		for eventType, t := range r.Types {
			published[eventType] = published[eventType] || t.Kept > 0
		}
	}
	registered := map[[2]string]bool{}
	for _, s := range m.Subscribers {
		for eventType := range s.Topics {
			registered[[2]string{s.Consumer, eventType}] = true
		}
	}
	unused := map[string]bool{}
	for _, d := range durables {
		unused[d.Subscription] = d.Deliveries == 0 && d.Pending == 0 && d.AckFloor == 0
	}
	missed := map[string][]string{}
	for _, p := range processes {
		for _, s := range p.Subscriptions {
			for consumer, types := range s.Routes {
				for _, eventType := range types {
					if unused[s.Name] && published[eventType] && !registered[[2]string{consumer, eventType}] && !m.unreadable.Has(consumer) {
						missed[consumer] = append(missed[consumer], eventType)
					}
				}
			}
		}
	}
	for _, consumer := range slices.Sorted(maps.Keys(missed)) {
		types := slices.Compact(slices.Sorted(slices.Values(missed[consumer])))
		problems = append(problems, Problem{
			Reason: NotSubscribed, Consumer: consumer,
			Text:   fmt.Sprintf("it gets no published events of %s, because its handler takes only written ones", joinFirstFew(types)),
			Advice: "if it should get them, make its handler with the topic's Subscriber in place of For or a Route",
		})
	}
	return problems
}
