package flowstate

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// noteNearMiss remembers an ignored event that was probably meant for the flow, in case the flow fails for lack of it.
// s and needed are the result of [transition.stepOfEvent].
func (t *transition) noteNearMiss(s *Step, needed bool) {
	if slices.Contains(t.Seen, t.m.PublishedID) {
		return
	}
	event := fmt.Sprintf("event %s (%s)", clean(t.m.PublishedID), t.m.Type)
	older := t.Precedes(t.m.CommittedBy)
	switch {
	case t.OfOtherTenant(t.m):
		if needed && !older {
			s.NearMiss = event + ", which belongs to another tenant"
		}
	case s != nil && needed && older && t.m.Kept:
		s.NearMiss = event + ", which is older than the flow"
	case s != nil, older:
	case t.noteOtherCase(event):
	case t.def != nil && t.def.awaits(t.m.Type) && t.def.Concerns(t.m.Type, t.m.AggregateType):
		t.reportLooseEnd(LooseEnd{Key: "unknown " + t.m.Type, IfUndone: !t.ownStepNowAwaits(), Mismatch: event + " has arrived, but the flow started before a step awaited it"})
	}
}

// noteOtherCase marks the steps that await the message's event for an aggregate type in another letter case.
func (t *transition) noteOtherCase(event string) (found bool) {
	for i := range t.Steps {
		s := &t.Steps[i]
		if j := slices.Index(s.Events(), t.m.Type); j >= 0 && j < len(s.Of) && strings.EqualFold(s.Of[j], t.m.AggregateType) {
			s.NearMiss = fmt.Sprintf("%s, whose aggregate type is %s and not %s", event, t.m.AggregateType, s.Of[j])
			found = true
		}
	}
	return found
}

// ownStepNowAwaits reports whether the message's event belongs to one of the flow's steps, not to an added step.
func (t *transition) ownStepNowAwaits() bool {
	return slices.ContainsFunc(t.Steps, func(s Step) bool {
		def := t.def.find(&s)
		return def != nil && def.event(t.m.Type) != nil
	})
}

func (d *Definition) awaits(eventType string) bool {
	return slices.ContainsFunc(d.Steps, func(s StepDefinition) bool { return s.event(eventType) != nil })
}

// overtakenBy is the least difference of two commit times that shows their order. They are estimates.
const overtakenBy = 100 * time.Millisecond

// noteIfOvertaken adds a loose end if a newer event has taken an earlier step that the message's event could have taken.
func (t *transition) noteIfOvertaken(s *Step) {
	for i := range t.Steps {
		if other := &t.Steps[i]; other != s && t.awaits(other, t.answer()) && other.EventAt.Sub(t.m.CommittedBy) > overtakenBy {
			t.addLooseEnd(LooseEnd{Step: s.Name, Key: "overtaken " + s.Name, IfUndone: true,
				Mismatch: fmt.Sprintf("the events of steps %s and %s arrived in the wrong order: check the result, and make the subscription Ordered", other.Name, s.Name)})
			return
		}
	}
}
