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
// definition. It reads only the names, kinds, twins and Requests of the definition's steps, and the types of their events.
// mayLack has those that depend on the definition's functions.
func (d *Definition) Lacks(f *Flow) (lacks, mayLack []string) {
	if f.Cause != nil { // an undo needs no definition of its step
		return nil, nil
	}
	for _, s := range f.Steps {
		sleeps := s.Kind == KindSleep && s.Status == StepWaiting
		if s.Status == StepDone || s.Kind == KindNoReturn || sleeps {
			continue
		}
		def, what := d.match(&s)
		if what != "" {
			lacks = append(lacks, what)
			continue
		}
		switch twins := d.addedTwins(f, def); {
		case len(twins) == 0:
		case d.canCompare(f, &s, twins):
			mayLack = append(mayLack, describeTwin(&s))
		default:
			lacks = append(lacks, describeTwin(&s))
			continue
		}
		for _, eventType := range s.Events() {
			if s.Answer == nil && def.event(eventType) == nil {
				lacks = append(lacks, describeEvent(eventType, &s))
			}
		}
	}
	return lacks, mayLack
}

// match returns the definition with which a flow can run its step now, or else describes what d lacks for that.
func (d *Definition) match(s *Step) (def *StepDefinition, lacks string) {
	def = d.find(s)
	switch {
	case def == nil:
		return nil, fmt.Sprintf("the step %q", s.Name)
	case s.Answer != nil && s.Awaits != "" && def.event(s.answerType()) == nil:
		return nil, describeEvent(s.answerType(), s)
	case s.To.Type != "" && def.Requests != nil && !slices.Contains(def.Requests, s.To.Type):
		return nil, fmt.Sprintf("the request %q of the step %q (keep it with Replaces)", s.To.Type, s.Name)
	}
	return def, ""
}

func describeEvent(eventType string, s *Step) string {
	return fmt.Sprintf("the event %q of the step %q", eventType, s.Name)
}
