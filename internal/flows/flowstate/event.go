package flowstate

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/tenant"
)

// KeepEvents is how long an awaited event that finds no flow is kept, in case its flow starts later.
const KeepEvents = 24 * time.Hour

// PurgeEvents is the age at which a kept event is deleted. The extra hour is for a transaction of Start that stays open.
const PurgeEvents = KeepEvents + time.Hour

// maxSeen is the number of events after which a flow passes no more to Late, because it could not tell their duplicates.
const maxSeen = 200

// Precedes reports whether an awaited event is older than the flow and its cause, and so cannot be meant for it.
// committedBy is the latest time at which the event can have committed.
func (f *Flow) Precedes(committedBy time.Time) bool {
	// A flow without BeganAt has only the time of Start, whose transaction may have begun earlier.
	return !committedBy.IsZero() && committedBy.Before(cmp.Or(f.BeganAt, f.StartedAt.Add(-time.Minute)))
}

// OfOtherTenant reports whether the flow and an awaited event name different tenants.
func (f *Flow) OfOtherTenant(m Message) bool {
	return tenant.Differ(tenant.Of(f.Headers), m.Tenant)
}

// CountsFrom returns the time from which events can take a step of the flow.
func (f *Flow) CountsFrom() time.Time {
	if f.wasTooOld(f.BeganAt) {
		return f.StartedAt.Add(-KeepEvents)
	}
	return cmp.Or(f.BeganAt, f.StartedAt)
}

// wasTooOld reports whether the events of a time were no longer kept when the flow started.
func (f *Flow) wasTooOld(at time.Time) bool { return !at.IsZero() && f.StartedAt.Sub(at) > KeepEvents }

// awaits reports whether the step awaits an event's type and aggregate type.
func (t *transition) awaits(s *Step, a *Answer) bool {
	i := slices.Index(s.Events(), a.Type)
	switch {
	case i < 0:
		return false
	case a.AggregateType == "":
		return true
	case i < len(s.Of):
		return s.Of[i] == "" || s.Of[i] == a.AggregateType
	}
	return t.def.Concerns(a.Type, a.AggregateType)
}

// stepOfEvent returns the first step that still needs the message's event, and true. If there is none, it returns the
// step for which the event is late, or nil if no step awaits it.
func (t *transition) stepOfEvent() (found *Step, needed bool) {
	goesOn := t.Cause == nil && !t.Erased && !t.State.Finished()
	for i := range t.Steps {
		switch s := &t.Steps[i]; {
		case !t.awaits(s, t.answer()):
		case t.acceptsAnswer(s), goesOn && s.Answer == nil && (s.Status == StepPending || s.Status == StepWaiting):
			return s, true
		case found == nil || found.Status == StepDone || len(found.Had) > 0:
			found = s
		}
	}
	return found, false
}

// handleEvent gives an awaited event to a step, or else makes it a loose end. It ignores only an event that is not the
// flow's, that the flow has had, or that the application expects.
func (t *transition) handleEvent() {
	s, needed := t.stepOfEvent()
	if t.ignoresEvent(s) {
		t.noteNearMiss(s, needed)
		return
	}
	spare := t.spareEvent(s)
	if !needed && t.isExpected(spare) {
		t.ignore(EntryDuplicate, s.Name)
		return
	}
	if !needed && t.hasSeenEnoughOf(spare) {
		t.ignore(EntryLate, s.Name)
		switch {
		case t.undoesInLate(s):
			t.reportLooseEnd(t.overflowOfAllowed(spare))
		case t.mayEndUndone():
			t.reportLooseEnd(droppedLike(spare))
		}
		return
	}
	if doubt := t.doubtAboutEvent(needed); doubt != "" {
		t.ignore(EntryLate, s.Name)
		text := fmt.Sprintf("%s has arrived for step %s, but %s", t.m.Type, s.Name, doubt)
		t.reportLooseEnd(LooseEnd{Step: s.Name, Key: "doubt " + s.Name, Mismatch: text})
		return
	}
	needed = needed && !t.missesUntil(s)
	t.noteFirstOfType(s)
	if t.m.PublishedID != "" {
		t.Seen = append(slices.Clip(t.Seen), t.m.PublishedID)
	}
	if needed {
		t.noteIfOvertaken(s)
		s.EventAt = t.m.CommittedBy
	}
	switch {
	case needed && t.acceptsAnswer(s):
		t.acceptAnswer(s, EntryArrived)
	case needed:
		s.Answer = t.answer()
		t.log(Entry{Kind: EntryKept, Step: s.Name, EventID: t.m.EventID})
	default:
		t.ignore(EntryLate, s.Name)
		t.reportLooseEnd(spare)
	}
}

// missesUntil reports whether the message's event happened after the Until of a waiting step. After an outage, such an
// event can overtake the step's timer.
func (t *transition) missesUntil(s *Step) bool {
	if s.Status != StepWaiting || s.Until.IsZero() || t.pastNoReturn() {
		return false
	}
	deadline := s.Until
	// An operator's retry or move sets a later timer. So does the wait for a kept event, which extends no deadline.
	if t.DueAt.After(s.Until) && t.DueAt.After(t.Since) && !t.m.Kept {
		deadline = t.DueAt
	}
	// CommittedBy alone would count the time for which a timely event has waited for a relay.
	return t.m.CommittedBy.Sub(deadline) > clockskew.Processes && cmp.Or(t.m.Time, t.m.CommittedBy).After(deadline)
}

// ignoresEvent reports whether the message's event is foreign or a duplicate, and records that.
func (t *transition) ignoresEvent(s *Step) bool {
	switch {
	case s == nil || t.Precedes(t.m.CommittedBy) || t.OfOtherTenant(t.m):
		t.ignore(EntryForeign, "")
	case slices.Contains(t.Seen, t.m.PublishedID):
		t.ignore(EntryDuplicate, s.Name)
	default:
		return false
	}
	return true
}

// doubtAboutEvent says why the message's event may have had its effect already, or returns "". Only an operator can
// settle such an event.
func (t *transition) doubtAboutEvent(needed bool) string {
	tookUnnoted := func(s Step) bool { // a stored step without Had
		return t.awaits(&s, t.answer()) && len(s.Had) == 0 && !s.NotNeeded && (s.Answer != nil || s.Status == StepDone)
	}
	switch {
	case t.wasTooOld(t.m.CommittedBy):
		return "it is over a day older than the flow, and may belong to an earlier one"
	case needed:
	case len(t.Seen) >= t.seenLimit():
		return "the flow has had too many events to tell whether it is a duplicate"
	case slices.ContainsFunc(t.Steps, tookUnnoted):
		return "it may be the event that took the step, of which the flow has no record"
	}
	return ""
}

// hasSeenEnoughOf reports whether a further event with AllowMore gets no place in Seen.
func (t *transition) hasSeenEnoughOf(l LooseEnd) bool {
	limit := maxSeen
	if t.undoesInLate(t.stepNamed(l.Step)) {
		limit = t.seenLimit()
	}
	return l.Reason == ReasonSecondEvent && t.hasAllowMore(l) && len(t.Seen) >= limit
}

// seenLimit leaves room for other events where those with AllowMore may have used up maxSeen.
func (t *transition) seenLimit() int {
	for _, s := range t.Steps {
		if slices.ContainsFunc(s.Had, func(eventType string) bool { return t.eventOf(&s, eventType).AllowMore }) {
			return 2 * maxSeen
		}
	}
	return maxSeen
}

// removeAnswer takes the stored event or reply from a step.
func (s *Step) removeAnswer() *Answer {
	if s.Answer == nil {
		return nil
	}
	a := *s.Answer
	a.Type = s.answerType()
	s.Answer = nil
	return &a
}

// passEventOn moves the early event of a step that is not needed to the next step that awaits it. That may displace a
// later event, which moves on likewise. The event that is left over becomes a loose end.
func (t *transition) passEventOn(i int) {
	from := &t.Steps[i]
	event, at := from.removeAnswer(), from.EventAt
	for j := i + 1; j < len(t.Steps) && event != nil; j++ {
		if next := &t.Steps[j]; t.awaits(next, event) {
			displaced := next.removeAnswer()
			next.Had = []string{event.Type}
			next.Answer = event
			next.EventAt, at = at, next.EventAt
			from, event = next, displaced
		}
	}
	if event != nil {
		t.addLooseEnd(LooseEnd{Step: from.Name, Answer: *event})
	}
}

// takeSpareEvent gives a step the first of its events that are loose ends, and reports whether there was one.
func (t *transition) takeSpareEvent(s *Step) bool {
	i := slices.IndexFunc(t.LooseEnds, func(l LooseEnd) bool { return !l.Refused && t.awaits(s, &l.Answer) })
	if i < 0 {
		return false
	}
	s.Answer = new(t.LooseEnds[i].Answer)
	s.Status = StepAnswered
	t.LooseEnds = slices.Delete(t.LooseEnds, i, i+1)
	return true
}

// giveBackEvents makes loose ends of the events that have taken a step with UndoInLate, if the flow is undone. The
// current definition decides, because it belongs to the Undone and Late that will run.
func (t *transition) giveBackEvents() {
	var back []LooseEnd
	for i := range slices.Backward(t.Steps) {
		s := &t.Steps[i]
		def := t.def.find(s)
		switch {
		case t.Cause == nil, def != nil && !def.UndoInLate:
		case s.Taken != nil:
			back = append(back, LooseEnd{Step: s.Name, Answer: *s.Taken, Reason: ReasonStepUndone})
		case def != nil && s.Status == StepDone && !s.NotNeeded:
			back = append(back, LooseEnd{Step: s.Name, Mismatch: fmt.Sprintf("step %s took its event before it had UndoInLate, so Late has not got it", s.Name)})
		}
		s.Taken = nil
	}
	t.LooseEnds = append(back, t.LooseEnds...)
}

// abandonEvents makes loose ends of the events that a dead flow holds when an operator closes it.
func (t *transition) abandonEvents() {
	for i := range t.Steps {
		s := &t.Steps[i]
		if s.Taken != nil && t.Cause != nil {
			t.addLooseEnd(LooseEnd{Step: s.Name, Answer: *s.Taken, Reason: ReasonStepUndone})
		}
		s.Taken = nil
		if s.Awaits != "" && s.Answer != nil {
			t.addLooseEnd(LooseEnd{Step: s.Name, Answer: *s.removeAnswer()})
		}
	}
}
