package contracttest

import (
	"fmt"
	"slices"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/obs/advice"
)

// lateHistories returns a line for each type with a start in the past that an ordered subscriber gains.
func (s Service) lateHistories(committed, now shape.File) (lines []string) {
	unordered := map[string]bool{} // by subscription: one handler's setting applies to all
	for _, sub := range s.Handles {
		readers, _ := engine.Shapes(sub)
		for _, r := range readers {
			unordered[r.Subscription] = unordered[r.Subscription] || sub.Unordered
		}
	}
	for _, r := range now.Readers {
		isFlow := slices.ContainsFunc(now.Flows, func(flow shape.Reader) bool { return flow.Consumer == r.Consumer })
		if unordered[r.Subscription] || !r.StartsInThePast() || r.Tap || isFlow || advice.LateHistory.Ignored() {
			continue
		}
		had := slices.DeleteFunc(slices.Clone(committed.Readers), func(old shape.Reader) bool {
			return old.Consumer != r.Consumer || old.Tap || old.Reply || old.From == shape.FromWritten
		})
		isNew := !slices.ContainsFunc(had, func(old shape.Reader) bool { return old.Type == r.Type })
		related := slices.ContainsFunc(had, func(old shape.Reader) bool { return mayShareAggregates(now, old.Type, r.Type) })
		if isNew && related {
			lines = append(lines, fmt.Sprintf("%s: %s %s", r.Type, r.Subscription, subscribers.MisorderWarning(r.Consumer)))
		}
	}
	return lines
}

// mayShareAggregates is false only if the file writes both types, with different aggregate types.
func mayShareAggregates(f shape.File, a, b string) bool {
	aggregateTypes := map[string]string{}
	for _, w := range f.Writers {
		aggregateTypes[w.Type] = w.AggregateType
	}
	return aggregateTypes[a] == "" || aggregateTypes[b] == "" || aggregateTypes[a] == aggregateTypes[b]
}
