package flowstate

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// noteNearMiss remembers an ignored event that was probably meant for the flow, so that the flow reports it when it ends.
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
			t.keepNearMiss(s, event+", which belongs to another tenant")
		}
	case s != nil && older && t.m.Kept:
		t.keepNearMiss(s, event+", which is older than the flow")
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
			t.keepNearMiss(s, fmt.Sprintf("%s, whose aggregate type is %s and not %s", event, t.m.AggregateType, s.Of[j]))
			found = true
		}
	}
	return found
}

// keepNearMiss stores the description of the message's event in a step. A flow that has already ended reports it at once.
func (t *transition) keepNearMiss(s *Step, event string) {
	if s.NearMissOwed {
		return
	}
	known := s.nearMissMatters()
	s.NearMiss = event
	s.NearMissOwed = t.mayOweEvent(s)
	ended := t.State.Finished() || t.Ended != ""
	if ended && !known && s.nearMissMatters() {
		t.reportLooseEnd(s.nearMiss())
	}
}

// mayOweEvent reports whether the message's event is one that the step would have to give back. Without UndoInLate, the
// type may be one that also occurs before flows, such as a login.
func (t *transition) mayOweEvent(s *Step) bool {
	def := t.def.find(s)
	if def == nil || !def.UndoInLate || t.OfOtherTenant(t.m) {
		return false
	}
	e := def.event(t.m.Type)
	if e == nil || e.Refuses == nil {
		return true
	}
	refuses, _, err := e.Refuses(t.peekData(), *t.answer())
	return !refuses || err != nil
}

func (s *Step) nearMissMatters() bool {
	return s.NearMissOwed || s.NearMiss != "" && s.Status != StepDone
}

func (s *Step) nearMiss() LooseEnd {
	return LooseEnd{Step: s.Name, Key: "near miss " + s.Name, Mismatch: fmt.Sprintf("step %s has ignored %s: check whether that was meant for it", s.Name, s.NearMiss)}
}

func (t *transition) flagMissedEvents() {
	for i := range t.Steps {
		t.flagMissedEvent(&t.Steps[i])
	}
}

// flagMissedEvent adds a loose end if a step that will take no more events has ignored one, or may never have got it.
func (t *transition) flagMissedEvent(s *Step) {
	switch {
	case s.nearMissMatters():
		t.addLooseEnd(s.nearMiss())
	case s.Awaits != "" && s.Status != StepDone && (t.m.Unwatched || t.wasTooOld(t.BeganAt)):
		t.addLooseEnd(LooseEnd{Step: s.Name, Key: "unwatched", Mismatch: fmt.Sprintf("the flow may have missed events since %s: "+
			"check whether the event of step %s has happened, and that its consumer subscribes", t.BeganAt.UTC().Format(time.RFC3339), s.Name)})
	}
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
				Mismatch: fmt.Sprintf("the events of steps %s and %s arrived in the wrong order: check the result", other.Name, s.Name)})
			return
		}
	}
}
