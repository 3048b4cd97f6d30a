package subscribers

import (
	"slices"
	"time"
)

// MisorderWarning is for a deploy that adds a type with a history. It continues a sentence that begins with the subscription's name.
func MisorderWarning(consumer string) string {
	return "is ordered, so this type's history is withheld if it would follow newer events of the same aggregates. " +
		"Subscribe with mesh.FromNow. If it needs the history, run " + RebuildCommand(consumer) + " after the deploy"
}

// WithheldUntil returns a start that leaves out the history that outboxes withhold, or zero if none does.
func WithheldUntil(reports []Report, consumer, eventType string) (until time.Time) {
	for _, r := range reports {
		if t := r.Consumers[consumer].Withheld[eventType]; !t.IsZero() && (until.IsZero() || t.Before(until)) {
			until = t
		}
	}
	return until
}

// RebuildCommand returns the command that delivers all of a subscriber's types in order, in backticks.
func RebuildCommand(consumer string) string {
	return "`jetmesh topics rebuild " + consumer + " --from oldest --reset`"
}

// WouldMisorder reports whether a new type's events since start would follow newer events of the subscriber's present
// types, within one outbox and aggregate type. It is a guess, since reports do not tell aggregates apart.
func (s Subscriber) WouldMisorder(eventType string, start time.Time, reports []Report) bool {
	return slices.ContainsFunc(reports, func(r Report) bool {
		added := r.Types[eventType]
		if added.Kept == 0 || added.Newest.Before(start) {
			return false
		}
		return slices.ContainsFunc(s.Active(), func(other string) bool {
			had := r.Types[other]
			unrelated := had.AggregateType != "" && added.AggregateType != "" && had.AggregateType != added.AggregateType
			delivered := had.Published > 0 && !had.Newest.Before(s.Topics[other].Start)
			newer := !had.Newest.Before(added.Oldest) && !had.Newest.Before(start)
			return other != eventType && !unrelated && delivered && newer
		})
	})
}

// SharedAggregateType returns an aggregate type whose events the subscriber gets from several outboxes, and their names.
func (s Subscriber) SharedAggregateType(reports []Report) (aggregateType string, outboxes []string) {
	first := map[string]int{} // by aggregate type: a report that has it
	types := s.Active()
	for i, r := range reports {
		for _, eventType := range types {
			aggregateType = r.Types[eventType].AggregateType
			if j, seen := first[aggregateType]; seen && j != i && aggregateType != "" {
				return aggregateType, []string{reports[j].Name, r.Name}
			}
			first[aggregateType] = i
		}
	}
	return "", nil
}
