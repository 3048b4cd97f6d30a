package topicwatch

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"jetmesh/mesh"
)

// declaresLess finds the types that an outbox keeps only because the subscriber's code once declared more.
func (s subscriber) declaresLess() (p Problem) {
	var types, outboxes []string
	for _, eventType := range s.Active() {
		for _, r := range s.mesh.Reports {
			t := r.Types[eventType]
			if !t.Undeclared || !s.Marks.HasDeclared(eventType, cmp.Or(t.Retention, mesh.Forever)) {
				continue
			}
			types = append(types, eventType)
			outboxes = append(outboxes, r.Name)
		}
	}
	if len(types) == 0 {
		return p
	}
	slices.Sort(outboxes)
	p.Reason = DeclaresLess
	p.Since = s.Marks.Keep[types[0]].At
	p.Text = fmt.Sprintf("since a start at %s its code declares a shorter Retention for %s, or none; the longer one still holds in %s",
		p.Since.UTC().Format(time.RFC3339), joinFirstFew(slices.Compact(types)), joinFirstFew(slices.Compact(outboxes)))
	p.Advice = fmt.Sprintf("start the version that declares more; if less is meant, run `jetmesh topics retain %s default --all-outboxes`, which purges", types[0])
	return p
}
