package subscribers

import (
	"maps"
	"slices"

	"jetmesh/internal/text/spelling"
)

// Published returns the set of event types that any outbox has ever published. It is nil if a report omits types.
func Published(reports []Report) map[string]bool {
	published := map[string]bool{}
	for _, r := range reports {
		if r.OmittedTypes > 0 {
			return nil
		}
		for eventType, t := range r.Types {
			if t.Published > 0 {
				published[eventType] = true
			}
		}
	}
	return published
}

// An Unpublished is a type that a consumer subscribes to, and that has had no event yet.
type Unpublished struct {
	Type  string
	Meant string // a published type that it resembles, or ""
}

// FindUnpublished returns those of one consumer's types that are not among the published ones, sorted. It returns none
// if published is nil.
func FindUnpublished(consumer string, types []string, published map[string]bool) (list []Unpublished) {
	if published == nil {
		return nil
	}
	// A consumer that takes both order.paid and order.unpaid has misspelt neither. But the types of WebhookConsumer
	// are those of many endpoints.
	others := maps.Clone(published)
	if consumer != WebhookConsumer {
		for _, eventType := range types {
			delete(others, eventType)
		}
	}
	for _, eventType := range slices.Sorted(slices.Values(types)) {
		if !published[eventType] {
			list = append(list, Unpublished{eventType, spelling.ClosestType(eventType, others)})
		}
	}
	return list
}
