package flowstate

import "slices"

// A Reason says why an event or a reply is a loose end. The values are stored, and package flow exports them.
type Reason string

// The reasons for a call of Late.
const (
	ReasonTooLate     Reason = "too_late"
	ReasonSecondEvent Reason = "second_event"
	ReasonPassedOver  Reason = "passed_over"
	ReasonStepUndone  Reason = "step_undone"
	ReasonRefused     Reason = "refused"
)

// callLate passes a loose end to Late. One that was stored without a reason shows as a second event only beside the first.
func (t *transition) callLate(l LooseEnd) {
	reason := t.reasonFor(l)
	isFirst := func(o LooseEnd) bool { return o.Step == l.Step && o.Answer.Type == l.Answer.Type && o.Reason == reason }
	if l.Reason == "" && (reason == ReasonTooLate || reason == ReasonStepUndone) && slices.ContainsFunc(t.late, isFirst) {
		l.Reason = ReasonSecondEvent
	}
	l.Reason = t.reasonFor(l)
	t.late = append(t.late, l)
	t.log(Entry{Kind: EntryLateCall, Step: l.Step})
}

// reasonFor decides when the flow ends, because an event may come before its step's fate is known.
func (t *transition) reasonFor(l LooseEnd) Reason {
	s := t.stepNamed(l.Step)
	switch {
	case l.Answer.Type == TypeReplied:
		return ReasonTooLate
	case l.Refused:
		return ReasonRefused
	case l.Reason == ReasonStepUndone, l.Reason == "" && s.Status == StepDone && !s.NotNeeded && t.givesBack(s):
		return ReasonStepUndone
	case s.NotNeeded:
		return ReasonPassedOver
	case s.Status != StepDone && t.eventOf(s, l.Answer.Type).Refuses != nil: // the earlier events may have been refusals
		return ReasonTooLate
	case l.Reason == ReasonSecondEvent, s.Status == StepDone && len(s.Or) == 0:
		return ReasonSecondEvent
	}
	return ReasonTooLate
}

// eventOf returns the definition of a step's event, or the zero value if this process has none.
func (t *transition) eventOf(s *Step, eventType string) EventDefinition {
	if def := t.def.find(s); def != nil && def.event(eventType) != nil {
		return *def.event(eventType)
	}
	return EventDefinition{}
}

func (t *transition) undoesInLate(s *Step) bool {
	def := t.def.find(s)
	return def != nil && def.UndoInLate
}

// givesBack reports whether Late gets all events of the step.
func (t *transition) givesBack(s *Step) bool { return t.Cause != nil && t.undoesInLate(s) }

// hasAllowMore reports whether a loose end is an event whose type has AllowMore at its step.
func (t *transition) hasAllowMore(l LooseEnd) bool {
	return !l.Refused && t.eventOf(t.stepNamed(l.Step), l.Answer.Type).AllowMore
}

// allowsMore reports whether an event has the type of its step's first event, and that type has AllowMore.
func (t *transition) allowsMore(l LooseEnd) bool {
	s := t.stepNamed(l.Step)
	return t.hasAllowMore(l) && !s.NotNeeded && slices.Index(s.Had, l.Answer.Type) == 0
}

// isExpected reports whether the application wants to hear nothing of an event that takes no step.
func (t *transition) isExpected(l LooseEnd) bool {
	if l.Dropped != "" {
		l = LooseEnd{Step: l.Step, Answer: Answer{Type: l.Dropped}, Reason: ReasonSecondEvent}
	}
	s := t.stepNamed(l.Step)
	allowed := s.Status == StepDone && t.allowsMore(l)
	switch {
	case s.Awaits == "", l.Mismatch != "", l.Refused:
		return false
	case t.undoesInLate(s):
		return allowed && t.Cause == nil && (t.State == Done || t.pastNoReturn())
	}
	return allowed
}

// dropExpectedEvents removes the loose ends that came before it was known whether they matter.
func (t *transition) dropExpectedEvents() { t.LooseEnds = slices.DeleteFunc(t.LooseEnds, t.isExpected) }

// spareEvent returns the loose end for the message's event, in case it takes no step.
func (t *transition) spareEvent(s *Step) LooseEnd {
	l := LooseEnd{Step: s.Name, Answer: *t.answer(), Reason: ReasonTooLate}
	if slices.Contains(s.Had, t.m.Type) {
		l.Reason = ReasonSecondEvent
	}
	return l
}
