package flowstate

import (
	"cmp"
	"fmt"
	"slices"
)

// stepOfMessage returns the step that has the message's key, or nil.
func (t *transition) stepOfMessage() *Step { return t.stepWith(t.m.Key) }

func (f *Flow) stepWith(key string) *Step {
	if i := slices.IndexFunc(f.Steps, func(s Step) bool { return s.Key != "" && s.Key == key }); i >= 0 {
		return &f.Steps[i]
	}
	return nil
}

// acceptsAnswer reports whether an answer for this step would move the flow on. That includes a flow that died past its
// point of no return, which a late answer revives.
func (t *transition) acceptsAnswer(s *Step) bool {
	if t.State == Dead && t.Problem == PastNoReturn {
		return s.Status == StepWaiting || s.Status == StepRefused
	}
	return s.Status == StepWaiting && t.State == Running
}

// acceptAnswer stores the message as the step's answer, and advances the flow.
func (t *transition) acceptAnswer(s *Step, kind string) {
	t.State = Running
	t.Problem = ""
	t.Error = ""
	s.Status = StepAnswered
	s.Answer = t.answer()
	t.log(Entry{Kind: kind, Step: s.Name, EventID: t.m.EventID})
	if t.m.Restored {
		t.wait(0)
		return
	}
	t.advance()
}

func (t *transition) answer() *Answer {
	return &Answer{ID: cmp.Or(t.m.PublishedID, t.m.EventID), Type: t.m.Type, AggregateType: t.m.AggregateType, ContentType: t.m.Answer.ContentType, Payload: t.m.Answer.Payload}
}

// handleReply handles a participant's reply that it has carried out a request.
func (t *transition) handleReply() {
	switch s := t.stepOfMessage(); {
	case s != nil && t.acceptsAnswer(s):
		t.acceptAnswer(s, EntryReplied)
	case t.m.Repeat && (s == nil || s.Status != StepUnknown || s.Undo != Undo{}):
		// Ignore a repeated reply, because it reports no new effect. The exception is a step that has an unknown
		// outcome and no undo: there the repeat may be the only evidence that the request took effect.
	case s == nil:
		t.ignore(EntryForeign, "")
		if t.m.Key != "" && !slices.Contains(t.Seen, clean(t.m.Key)) {
			t.reportLooseEnd(t.earlyAnswer())
		}
	case s.Status == StepAnswered || s.Status == StepDone:
		t.ignore(EntryDuplicate, s.Name)
	default:
		t.ignore(EntryLate, s.Name)
		undoFollows := s.Undo != Undo{} && (s.Status == StepUnknown || s.Status == StepUndoing) && t.State != Resolved
		if !undoFollows && (s.canUndoLateSuccess() || t.noteFirstOfType(s)) {
			t.reportLooseEnd(LooseEnd{Step: s.Name, Answer: *t.answer()})
		}
	}
}

// noteFirstOfType adds the message's type to the step's Had, and reports whether the type was new.
func (t *transition) noteFirstOfType(s *Step) bool {
	if slices.Contains(s.Had, t.m.Type) {
		return false
	}
	s.Had = append(slices.Clip(s.Had), t.m.Type)
	return true
}

func (t *transition) handleRefusal() {
	switch s := t.stepOfMessage(); {
	case s != nil && s.Status == StepWaiting && t.acceptsAnswer(s):
		t.State = Running
		t.refuse(s, t.m.Reason, t.m.EventID)
	case s != nil && t.reliesOn(s):
		t.handleWithdrawal(s)
	case t.m.Repeat:
	case s == nil:
		t.ignore(EntryForeign, "")
	default:
		t.ignore(duplicateOrLate(s.Status == StepDone || s.Status == StepRefused), s.Name)
	}
}

// reliesOn reports whether the flow is going forward and assumes that the step has taken effect, or will.
func (t *transition) reliesOn(s *Step) bool {
	return t.Cause == nil && (s.Status == StepWaiting || s.Status == StepAnswered || s.Status == StepDone)
}

// handleWithdrawal handles a participant's report that a step on which the flow relies has no effect after all. That
// happens when the participant's database loses a commit, for example.
func (t *transition) handleWithdrawal(s *Step) {
	text := fmt.Sprintf("consumer %s reports that step %s has no effect", s.To.Consumer, s.Name)
	if t.Allows(ActionUndo) == nil {
		t.log(Entry{Kind: EntryRefused, Step: s.Name, Text: text, EventID: t.m.EventID})
		t.beginUndo(EntryRefused, s.Name, text) // this undoes the step itself too, in case the report is out of date
		return
	}
	t.ignore(EntryLate, s.Name)
	if t.noteFirstOfType(s) {
		t.reportLooseEnd(LooseEnd{Step: s.Name, Mismatch: text})
	}
}

func (t *transition) handleUndoReply() {
	switch s := t.stepOfMessage(); {
	case s == nil && t.m.Restored && t.m.Type == TypeUndone:
		t.noteEarlyUndo()
	case s == nil:
		t.ignore(EntryForeign, "")
	case t.m.Type == TypeUndone && t.reliesOn(s):
		t.handleWithdrawal(s)
	case t.m.Type == TypeUndoRefused && s.canUndoLateSuccess() && s.Rechecked:
		t.ignore(EntryLate, s.Name)
		if t.noteFirstOfType(s) {
			t.reportLooseEnd(LooseEnd{Step: s.Name, Mismatch: fmt.Sprintf("consumer %s has lost the undo of step %s, and now refuses it", s.To.Consumer, s.Name)})
		}
	case s.Status != StepUndoing || t.State != Undoing:
		t.ignore(duplicateOrLate(s.Status == StepUndone), s.Name)
		t.noteLateUndo(s)
	case t.m.Type == TypeUndoRefused:
		t.die(UndoRefused, fmt.Sprintf("consumer %s refused %s: %s", s.Undo.To.Consumer, s.Undo.To.Type, t.m.Reason))
	case t.dieIfTooOld(s):
		// The barrier may have forgotten the request. The participant would then confirm the undo without undoing
		// anything.
		t.noteFirstOfType(s)
	default:
		replied := slices.ContainsFunc(t.History, func(e Entry) bool { return e.Kind == EntryReplied && e.Step == s.Name })
		foundNothing := string(t.m.Answer.Payload) == UndoneWithoutRequest
		if replied && foundNothing {
			t.addLooseEnd(LooseEnd{Step: s.Name, Mismatch: fmt.Sprintf("step %s had succeeded, but consumer %s has no record of it, and has undone nothing: "+
				"check its effect, and that the undo uses the request's database", s.Name, s.To.Consumer)})
		}
		entry := Entry{Kind: EntryUndoDone, Step: s.Name, EventID: t.m.EventID}
		if foundNothing {
			entry.Text = NoRequestRecorded
		} else {
			t.flagRenamedField(s)
		}
		s.Status = StepUndone
		t.log(entry)
		t.advance()
	}
}

// flagRenamedField adds a loose end if a step's undo has carried a field that a deploy has renamed since the request. It does
// not hold the undo back, because the undo's handler may not need that field.
func (t *transition) flagRenamedField(s *Step) {
	def := t.def.find(s)
	if def == nil || def.Renamed == nil || def.Undo.To.Type != s.Undo.To.Type { // another type has another handler
		return
	}
	current, _ := def.Request(t.peekData()) // the check also works without it
	if renamed := def.Renamed(s.Request, current); renamed != "" {
		t.addLooseEnd(LooseEnd{Step: s.Name, Key: "renamed " + s.Name, Mismatch: fmt.Sprintf("step %s was undone with its old payload, but the request's type %s: "+
			"check whether consumer %s has read an empty value", s.Name, renamed, s.To.Consumer)})
	}
}

// noteLateUndo flags the flow if an undo is first confirmed after an operator has given up on it, and so may have undone
// the step by hand.
func (t *transition) noteLateUndo(s *Step) {
	unconfirmed := s.Status == StepSkipped || s.Status == StepUndoing
	if !unconfirmed || t.m.Type != TypeUndone || string(t.m.Answer.Payload) == UndoneWithoutRequest {
		return
	}
	first := t.noteFirstOfType(s)
	if first && (s.Status == StepSkipped || t.State.Finished()) {
		t.reportLooseEnd(LooseEnd{Step: s.Name, Mismatch: fmt.Sprintf("consumer %s has undone step %s after an operator skipped that undo or resolved the flow: "+
			"check that the step was not also undone by hand", s.Undo.To.Consumer, s.Name)})
	}
}

func duplicateOrLate(duplicate bool) string {
	if duplicate {
		return EntryDuplicate
	}
	return EntryLate
}
