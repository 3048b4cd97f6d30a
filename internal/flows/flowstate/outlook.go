package flowstate

import (
	"fmt"
	"slices"
	"time"
)

// TooOldToUndo returns the name of a step whose undo would be too old if the flow began to undo at the given time. It
// returns "" if there is none.
func (f *Flow) TooOldToUndo(at time.Time) string {
	if f.pastNoReturn() {
		return ""
	}
	for _, s := range f.Steps {
		mayHaveEffect := s.Status == StepWaiting || s.Status == StepAnswered || s.Status == StepDone
		if mayHaveEffect && s.Undo != (Undo{}) && at.Sub(s.StartedAt) >= f.BarrierRetention {
			return s.Name
		}
	}
	return ""
}

// Lacks describes the steps and awaited events that a flow may still need, and at which it would stall with this
// definition. It reads only the names and kinds of the definition's steps, and the types of their events.
func (d *Definition) Lacks(f *Flow) (lacks []string) {
	if f.Cause != nil { // an undo needs no definition of its step
		return nil
	}
	for _, s := range f.Steps {
		sleeps := s.Kind == KindSleep && s.Status == StepWaiting
		if s.Status == StepDone || s.Kind == KindNoReturn || sleeps {
			continue
		}
		def := d.find(&s)
		if def == nil {
			lacks = append(lacks, fmt.Sprintf("the step %q", s.Name))
			continue
		}
		events := s.Events()
		if s.Answer != nil {
			events = slices.DeleteFunc(events, func(eventType string) bool { return eventType != s.answerType() })
		}
		for _, eventType := range events {
			if def.event(eventType) == nil {
				lacks = append(lacks, fmt.Sprintf("the event %q of the step %q", eventType, s.Name))
			}
		}
	}
	return lacks
}
