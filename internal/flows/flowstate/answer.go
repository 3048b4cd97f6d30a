package flowstate

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const maxSeen = 200

// asked returns the step whose key the message has, or nil.
func (t *transition) asked() *Step { return t.stepWith(t.m.Key) }

func (f *Flow) stepWith(key string) *Step {
	if i := slices.IndexFunc(f.Steps, func(s Step) bool { return s.Key != "" && s.Key == key }); i >= 0 {
		return &f.Steps[i]
	}
	return nil
}

// listens reports whether an answer moves the flow on from this step.
func (t *transition) listens(s *Step) bool {
	if t.State == Dead && t.Problem == PastNoReturn {
		return s.Status == StepWaiting || s.Status == StepRefused
	}
	return s.Status == StepWaiting && t.State == Running
}

// take gives the step the message as its answer, and moves on.
func (t *transition) take(s *Step, kind string) {
	t.State = Running
	t.Problem = ""
	t.Error = ""
	s.Status = StepAnswered
	s.Answer = t.answer()
	t.log(Entry{Kind: kind, Step: s.Name, EventID: t.m.EventID})
	t.advance()
}

func (t *transition) answer() *Answer {
	return &Answer{Type: t.m.Type, ContentType: t.m.Answer.ContentType, Payload: t.m.Answer.Payload}
}

// reply handles a participant's word that it has made a request's effect.
func (t *transition) reply() {
	switch s := t.asked(); {
	case s != nil && t.listens(s):
		t.take(s, EntryReplied)
	case t.m.Repeat && (s == nil || s.Status != StepUnknown || s.Undo != Undo{}): // else it may be the only word of the effect
	case s == nil:
		if t.ignore(EntryForeign, ""); t.m.Key != "" {
			t.found(LooseEnd{Key: clean(t.m.Key), Mismatch: "a participant has carried out request " + clean(t.m.Key) + ", of which the flow has no record"})
		}
	case s.Status == StepAnswered || s.Status == StepDone:
		t.ignore(EntryDuplicate, s.Name)
	default:
		t.ignore(EntryLate, s.Name)
		undoFollows := s.Undo != Undo{} && (s.Status == StepUnknown || s.Status == StepUndoing) && t.State != Resolved
		if !undoFollows && (s.undoable() || t.counts(s)) {
			t.found(LooseEnd{Step: s.Name, Answer: *t.answer()})
		}
	}
}

// counts notes the message's type in a step, and reports whether it is the first of that type.
func (t *transition) counts(s *Step) bool {
	if slices.Contains(s.Had, t.m.Type) {
		return false
	}
	s.Had = append(slices.Clip(s.Had), t.m.Type)
	return true
}

func (t *transition) refusal() {
	switch s := t.asked(); {
	case s != nil && s.Status == StepWaiting && t.listens(s):
		t.State = Running
		t.refuse(s, t.m.Reason, t.m.EventID)
	case s != nil && t.reliesOn(s):
		t.withdrawn(s)
	case t.m.Repeat:
	case s == nil:
		t.ignore(EntryForeign, "")
	default:
		t.ignore(lateUnless(s.Status == StepDone || s.Status == StepRefused), s.Name)
	}
}

// reliesOn reports whether the flow goes forward in the belief that the step has, or will have, its effect.
func (t *transition) reliesOn(s *Step) bool {
	return t.Cause == nil && (s.Status == StepWaiting || s.Status == StepAnswered || s.Status == StepDone)
}

// withdrawn handles a participant's word that a step has no effect after all, as after a lost commit.
func (t *transition) withdrawn(s *Step) {
	text := fmt.Sprintf("consumer %s reports that step %s has no effect", s.To.Consumer, s.Name)
	if t.Allows(ActionUndo) == nil {
		t.log(Entry{Kind: EntryRefused, Step: s.Name, Text: text, EventID: t.m.EventID})
		t.turnBack(EntryRefused, s.Name, text) // it undoes this step too, in case the word is old
		return
	}
	if t.ignore(EntryLate, s.Name); t.counts(s) {
		t.found(LooseEnd{Step: s.Name, Mismatch: text})
	}
}

func (t *transition) undoReply() {
	switch s := t.asked(); {
	case s == nil:
		t.ignore(EntryForeign, "")
	case t.m.Type == TypeUndone && t.reliesOn(s):
		t.withdrawn(s)
	case t.m.Type == TypeUndoRefused && s.undoable() && s.Rechecked:
		if t.ignore(EntryLate, s.Name); t.counts(s) {
			t.found(LooseEnd{Step: s.Name, Mismatch: fmt.Sprintf("consumer %s has lost the undo of step %s, and now refuses it", s.To.Consumer, s.Name)})
		}
	case s.Status != StepUndoing || t.State != Undoing:
		t.ignore(lateUnless(s.Status == StepUndone), s.Name)
	case t.m.Type == TypeUndoRefused:
		t.die(UndoRefused, fmt.Sprintf("consumer %s refused %s: %s", s.Undo.To.Consumer, s.Undo.To.Type, t.m.Reason))
	case t.dieIfTooOld(s): // the participant may have taken it for the undo of a request that never came
	default:
		s.Status = StepUndone
		t.log(Entry{Kind: EntryUndoDone, Step: s.Name, EventID: t.m.EventID})
		t.advance()
	}
}

// Precedes reports whether an awaited event that had committed by this time is too old to be for the flow.
func (f *Flow) Precedes(committedBy time.Time) bool {
	// Release 0.3 stores only the time of Start, whose transaction may have begun earlier.
	return !committedBy.IsZero() && committedBy.Before(cmp.Or(f.BeganAt, f.StartedAt.Add(-KeepEvents)))
}

// KeepEvents is how long an awaited event waits for a transaction that starts its flow.
const KeepEvents = time.Minute

// awaits reports whether the step waits for events like the message.
func (t *transition) awaits(s *Step) bool {
	i := slices.Index(s.Events(), t.m.Type)
	switch {
	case i < 0 || s.NotNeeded:
		return false
	case i < len(s.Of):
		return s.Of[i] == "" || s.Of[i] == t.m.AggregateType
	}
	return t.def.Concerns(t.m.Type, t.m.AggregateType)
}

// event gives an awaited event to the first step that still needs one of its type.
func (t *transition) event() {
	var open, answered *Step
	for i := range t.Steps {
		switch s := &t.Steps[i]; {
		case !t.awaits(s):
		case !t.listens(s) && (s.Answer != nil || len(s.Had) > 0 || s.Status == StepAnswered || s.Status == StepDone):
			answered = s
		case open == nil:
			open = s
		}
	}
	s := cmp.Or(open, answered)
	switch {
	case s == nil || t.Precedes(t.m.CommittedBy):
		t.ignore(EntryForeign, "")
		return
	case slices.Contains(t.Seen, t.m.PublishedID):
		t.ignore(EntryDuplicate, s.Name)
		return
	}
	// After a refusal, another event of the same type may accept the step.
	if other := t.counts(s) && len(s.Or) > 0; open == nil && !other && s.Status != StepRefused {
		t.ignore(EntryDuplicate, s.Name)
		return
	}
	if t.m.PublishedID != "" {
		t.Seen = append(slices.Clip(t.Seen[max(len(t.Seen)+1-maxSeen, 0):]), t.m.PublishedID)
	}
	switch {
	case t.listens(s):
		t.take(s, EntryArrived)
	case open != nil && t.Cause == nil && !t.Erased && !t.State.Finished():
		s.Answer = t.answer()
		t.log(Entry{Kind: EntryKept, Step: s.Name, EventID: t.m.EventID})
	default:
		t.ignore(EntryLate, s.Name)
		t.found(LooseEnd{Step: s.Name, Answer: *t.answer()})
	}
}

func lateUnless(duplicate bool) string {
	if duplicate {
		return EntryDuplicate
	}
	return EntryLate
}
