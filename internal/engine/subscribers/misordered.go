package subscribers

import (
	"slices"
	"time"
)

// Misordered notes that an ordered subscriber was given a type's history after newer events of its other types.
type Misordered struct {
	At   time.Time `json:"at"`
	Type string    `json:"type"`
	Run  int       `json:"run,omitempty"` // a later run has delivered all types in order
}

// MisorderWarning is for a deploy that adds such a type. It continues a sentence that begins with the subscription's name.
func MisorderWarning(consumer string) string {
	return "is ordered, but would get this type's history after newer events of its other types. Unless its handlers are right in any order, " +
		"subscribe with mesh.FromNow. If it needs the history, run " + RebuildCommand(consumer) + " after the deploy"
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
