package flowstate

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A LooseEnd is an event or a successful request that the flow's result does not account for. The flow undoes a
// successful request if it can. It passes the remaining replies and late events to the runner's Late function. If any
// loose end is left after that, the flow is flagged for an operator.
type LooseEnd struct {
	Step   string `json:"step,omitempty"`
	Answer Answer `json:"answer,omitzero"` // the awaited event, or the reply
	// Reason is provisional until the flow ends; see [transition.reasonFor].
	Reason Reason `json:"reason,omitempty"`
	// Refused means that the step has refused the event, so no step may take it again.
	Refused bool `json:"refused,omitempty"`

	// Mismatch describes a disagreement with a participant, or a missed message, that only an operator can settle. It
	// is set instead of Answer, except in an early answer; see restore.go.
	Mismatch string `json:"mismatch,omitempty"`
	// Key keeps a Mismatch from being added twice. For a reply to a request that the flow has no record of sending, it
	// is the request's key.
	Key string `json:"key,omitempty"`
	// IfUndone means that a Mismatch does no harm to a flow that gets done.
	IfUndone bool `json:"ifUndone,omitempty"`
	// Dropped is the type of the events with AllowMore for which a Mismatch stands. It matters only if they would.
	Dropped string `json:"dropped,omitempty"`
}

const (
	maxLooseEnds = 20
	overflowText = "more late answers have arrived than the flow keeps"
)

func (t *transition) addLooseEnd(l LooseEnd) {
	if t.Erased {
		l.Answer.Payload = nil
	}
	known := func() bool {
		return l.Key != "" && slices.ContainsFunc(t.LooseEnds, func(o LooseEnd) bool { return o.Key == l.Key })
	}
	switch {
	case known(), t.hasRoomFor(l):
	case !t.hasAllowMore(l):
		l = LooseEnd{Key: "overflow", Mismatch: overflowText}
	case t.undoesInLate(t.stepNamed(l.Step)):
		l = t.overflowOfAllowed(l)
	case t.mayEndUndone():
		l = droppedLike(l)
	default:
		return
	}
	if !known() {
		t.LooseEnds = append(t.LooseEnds, l)
	}
}

// hasRoomFor reports whether the flow can keep another loose end. Each event with AllowMore has room of its own, so that
// it displaces no others, and only its repeats are limited.
func (t *transition) hasRoomFor(l LooseEnd) bool {
	if l.Dropped != "" {
		return true
	}
	if !t.hasAllowMore(l) {
		hasOwnRoom := func(o LooseEnd) bool { return o.Dropped != "" || t.hasAllowMore(o) }
		return len(slices.DeleteFunc(slices.Clone(t.LooseEnds), hasOwnRoom)) < maxLooseEnds
	}
	differs := func(o LooseEnd) bool { return o.Step != l.Step || o.Answer.Type != l.Answer.Type }
	return l.Reason != ReasonSecondEvent || len(slices.DeleteFunc(slices.Clone(t.LooseEnds), differs)) < maxLooseEnds
}

// overflowOfAllowed returns the loose end that stands for a dropped event with AllowMore and UndoInLate.
func (t *transition) overflowOfAllowed(l LooseEnd) LooseEnd {
	if t.allowsMore(l) {
		return LooseEnd{Key: "overflow of allowed events", Mismatch: overflowText, IfUndone: true}
	}
	return LooseEnd{Key: "overflow", Mismatch: overflowText}
}

func (t *transition) mayEndUndone() bool { return t.Cause != nil || !t.State.Finished() }

// droppedLike returns the loose end that stands for the dropped events of l's step and type.
func droppedLike(l LooseEnd) LooseEnd {
	return LooseEnd{Step: l.Step, Key: "dropped " + l.Step + " " + l.Answer.Type, Mismatch: overflowText, IfUndone: true, Dropped: l.Answer.Type}
}

// reportLooseEnd adds a loose end. If the flow has already finished, it deals with the loose end at once.
func (t *transition) reportLooseEnd(l LooseEnd) {
	t.addLooseEnd(l)
	switch {
	case !t.State.Finished():
	case t.m.Restored && t.awaitsRestart():
		t.wait(0)
	case t.State == Resolved || t.Erased:
		t.schedulePurgeOrFlag()
	default:
		t.reopen()
		t.advance()
	}
}

func (t *transition) reopen() {
	if t.State.Finished() {
		t.Ended = t.State
	}
	t.State = Running
	t.Problem = ""
	t.Error = ""
	t.Attempts = 0
	if t.Cause != nil {
		t.State = Undoing
	}
}

func (f *Flow) stepNamed(name string) *Step {
	if i := slices.IndexFunc(f.Steps, func(s Step) bool { return s.Name == name }); i >= 0 {
		return &f.Steps[i]
	}
	return &Step{}
}

// canUndoLateSuccess reports whether the step counts as refused or undone, and has an undo that the flow can send if
// the request turns out to have succeeded.
func (s *Step) canUndoLateSuccess() bool {
	return s.Undo != Undo{} && (s.Status == StepRefused || s.Status == StepUndone)
}

// requeueUndos looks for loose ends that report the success of a step with an undo, in a flow that is being undone. It
// removes them and marks their steps as done, so that the flow undoes those steps. It reports whether it found any.
func (t *transition) requeueUndos() (found bool) {
	if t.Cause == nil {
		return false
	}
	t.LooseEnds = slices.DeleteFunc(t.LooseEnds, func(l LooseEnd) bool {
		s := t.stepNamed(l.Step)
		again := l.Answer.Type == TypeReplied && (s.canUndoLateSuccess() || s.Undo != Undo{} && s.Status == StepDone)
		if again {
			s.Status = StepDone
			found = true
		}
		return again
	})
	return found
}

// end finishes a flow that has no step left.
func (t *transition) end() {
	t.State = Done
	if t.Cause != nil {
		t.State = Undone
	}
	if t.Ended == "" {
		t.call = t.State
		t.log(Entry{Kind: string(t.State)})
		t.giveBackEvents()
		t.noteStepsWithoutUndo()
		t.flagMissedEvents()
	}
	t.dropReceivedSkips()
	t.dropExpectedEvents()
	t.settleRefusals()
	t.LooseEnds = slices.DeleteFunc(t.LooseEnds, func(l LooseEnd) bool {
		switch {
		case l.IfUndone && t.Cause == nil:
			return true
		case l.Answer.Type == TypeUndone && t.Cause != nil:
			t.keepEarlyUndo(l.Key)
			return true
		case l.Mismatch != "":
			s := t.stepWith(l.Key)
			return s != nil && (s.Status == StepDone || s.Status == StepUndone) // the flow has since sent this request, and finished its step
		case t.def.HasLate:
			t.callLate(l)
		}
		return t.def.HasLate
	})
	t.schedulePurgeOrFlag()
}

// noteStepsWithoutUndo adds a loose end for each effect that stays in an undone flow, if a deploy is the reason, or if the
// flow's data does not show it.
func (t *transition) noteStepsWithoutUndo() {
	for i := range t.Steps {
		s := &t.Steps[i]
		def := t.def.find(s)
		succeeded := s.Key != "" && (s.Status == StepDone || s.Status == StepAnswered)
		switch {
		case t.Cause == nil, !succeeded, s.Undo != Undo{}:
		case def != nil && def.Undo != Undo{}:
			t.addLooseEnd(LooseEnd{Step: s.Name, Mismatch: fmt.Sprintf("step %s had its effect before it had an undo: undo it by hand", s.Name)})
		case def != nil && t.def.followsNoReturn(def):
			t.addLooseEnd(LooseEnd{Step: s.Name, Mismatch: fmt.Sprintf("step %s had its effect and has no undo, but the flow started without the NoReturn before it: "+
				"undo it by hand", s.Name)})
		case s.Answer != nil: // the flow stalled before it could apply the reply
			t.addLooseEnd(LooseEnd{Step: s.Name, Answer: *s.removeAnswer()})
		}
	}
}

// schedulePurgeOrFlag schedules the purge of a finished flow. If the flow has loose ends, it is flagged for an operator
// instead.
func (t *transition) schedulePurgeOrFlag() {
	t.Ended = ""
	t.wait(t.Retention)
	if len(t.LooseEnds) == 0 {
		t.LooseEnds = nil
		return
	}
	l := t.LooseEnds[0]
	late := fmt.Sprintf("%s has arrived for step %s, but the flow is %s without it", l.Answer.Type, l.Step, t.State)
	if l.Answer.Type == TypeReplied {
		late = fmt.Sprintf("step %s has had its effect, but the flow is %s, and has not undone it", l.Step, t.State)
	}
	t.Problem = LateAnswer
	t.Error = clean(cmp.Or(l.Mismatch, late))
	t.DueAt = time.Time{}
	if l.Mismatch != "" {
		t.Problem = Mismatch
	}
	if more := len(t.LooseEnds) - 1; more > 0 {
		t.Error += fmt.Sprintf("; the history has %d more", more)
	}
	t.log(Entry{Kind: EntryFlagged, Step: l.Step, Text: t.Error})
}

// Lost returns a flagged placeholder flow for a successful reply whose flow does not exist, because the database has lost
// the flow's start or the flow was purged. After a restore, the message may also tell of an undo, and the flag waits for the
// end of the repair. The placeholder uses its UUID as its aggregate id, so that a real flow can still start with the
// application's id. The caller must set ID and TraceID in f.
func Lost(def *Definition, f Flow, m Message) Result {
	f.Definition = def.Name
	f.AggregateType = def.AggregateType
	f.AggregateID = f.ID
	f.Data = []byte("null")
	f.State = Resolved
	f.StartedAt = m.Now
	f.Steps = []Step{}
	f.Retention = def.Retention
	f.BarrierRetention = def.BarrierRetention
	t := newTransition(def, f, m)
	t.ignore(EntryForeign, "")
	if m.Type != TypeReplied {
		t.noteEarlyUndo()
		return t.result()
	}
	t.reportLooseEnd(LooseEnd{Key: m.Key, Mismatch: fmt.Sprintf("a participant has carried out request %s for %s, whose flow is lost or purged"+notOfNewerFlow,
		m.Key, m.AggregateID)})
	return t.result()
}
