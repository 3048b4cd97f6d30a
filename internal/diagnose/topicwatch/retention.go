package topicwatch

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/mesh"
)

// keptLonger returns those of the types that an outbox keeps only because of what the subscriber once declared, and
// those outboxes.
func (s subscriber) keptLonger(among []string) (types, outboxes []string) {
	for _, eventType := range among {
		for _, r := range s.mesh.Reports {
			t := r.Types[eventType]
			if !t.Undeclared || !s.Marks.HasDeclared(eventType, cmp.Or(t.Retention, mesh.Forever)) {
				continue
			}
			types = append(types, eventType)
			outboxes = append(outboxes, r.Name)
		}
	}
	slices.Sort(outboxes)
	return slices.Compact(types), slices.Compact(outboxes)
}

func (s subscriber) declaresLess() (p Problem) {
	types, outboxes := s.keptLonger(s.Active())
	if len(types) == 0 {
		return p
	}
	p.Reason = DeclaresLess
	p.Since = s.Marks.Keep[types[0]].At
	p.Text = fmt.Sprintf("since a start at %s its code declares a shorter Retention for %s, or none; the longer one still holds in %s",
		p.Since.UTC().Format(time.RFC3339), joinFirstFew(types), joinFirstFew(outboxes))
	p.Advice = fmt.Sprintf("start the version that declares more; if less is meant, run `jetmesh topics retain %s default --all-outboxes`, which purges", types[0])
	return p
}

func (s subscriber) leftRetention() Problem {
	left := slices.DeleteFunc(slices.Sorted(maps.Keys(s.Topics)), func(eventType string) bool { return !s.Topics[eventType].Removed })
	types, outboxes := s.keptLonger(left)
	if len(types) == 0 {
		return Problem{}
	}
	return Problem{
		Reason: DeclaresLess, Since: s.Topics[types[0]].ChangedAt,
		Text:   fmt.Sprintf("it is unsubscribed from %s; the Retention that its code declared still holds in %s", joinFirstFew(types), joinFirstFew(outboxes)),
		Advice: fmt.Sprintf("run `jetmesh topics retain %s forever --all-outboxes` to keep the events, or with `default` to purge them", types[0]),
	}
}
