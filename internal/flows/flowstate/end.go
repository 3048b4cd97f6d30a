package flowstate

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A LooseEnd is something that has happened, and that the flow's result does not account for. The flow undoes a success
// if it can, gives the others and late events to the runner's Late, and is flagged for whatever is left.
type LooseEnd struct {
	Step   string `json:"step,omitempty"`
	Answer Answer `json:"answer,omitzero"` // the awaited event, or the reply

	Mismatch string `json:"mismatch,omitempty"` // in place of an answer: what only a person can settle
	Key      string `json:"key,omitempty"`      // of a request that the flow has not sent so far
}

const maxLooseEnds = 20

func (t *transition) addLooseEnd(l LooseEnd) {
	if t.Erased {
		l.Answer.Payload = nil
	}
	switch {
	case l.Key != "" && slices.ContainsFunc(t.LooseEnds, func(o LooseEnd) bool { return o.Key == l.Key }):
	case len(t.LooseEnds) < maxLooseEnds:
		t.LooseEnds = append(t.LooseEnds, l)
	case len(t.LooseEnds) == maxLooseEnds:
		t.LooseEnds = append(t.LooseEnds, LooseEnd{Mismatch: "more late answers have arrived than the flow keeps"})
	}
}

// found adds a loose end. A flow that has finished deals with it at once.
func (t *transition) found(l LooseEnd) {
	switch t.addLooseEnd(l); {
	case !t.State.Finished():
	case t.State == Resolved || t.Erased:
		t.rest()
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

// undoable reports whether the flow can undo a success that it had taken for refused or undone.
func (s *Step) undoable() bool {
	return s.Undo != Undo{} && (s.Status == StepRefused || s.Status == StepUndone)
}

// undoAgain makes a step that has its effect after all the one to undo, and reports whether there is one.
func (t *transition) undoAgain() (found bool) {
	if t.Cause == nil {
		return false
	}
	t.LooseEnds = slices.DeleteFunc(t.LooseEnds, func(l LooseEnd) bool {
		s := t.stepNamed(l.Step)
		again := l.Answer.Type == TypeReplied && (s.undoable() || s.Undo != Undo{} && s.Status == StepDone)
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
	}
	t.LooseEnds = slices.DeleteFunc(t.LooseEnds, func(l LooseEnd) bool {
		switch {
		case l.Mismatch != "":
			s := t.stepWith(l.Key)
			return s != nil && (s.Status == StepDone || s.Status == StepUndone) // the flow has caught up with the request
		case t.agrees(l):
			return true
		case t.def.HasLate:
			t.late = append(t.late, l)
			t.log(Entry{Kind: EntryLateCall, Step: l.Step})
		}
		return t.def.HasLate
	})
	t.rest()
}

// agrees reports whether a late event would have refused its step, in a flow that is undone anyway.
func (t *transition) agrees(l LooseEnd) bool {
	def := t.def.find(t.stepNamed(l.Step))
	if def == nil || t.Cause == nil {
		return false
	}
	e := def.event(l.Answer.Type)
	if e == nil || e.Refuses == nil {
		return false
	}
	refuses, _, err := e.Refuses(t.Data, l.Answer)
	return refuses && err == nil
}

// rest leaves a finished flow to its purge, or to an operator if it has loose ends.
func (t *transition) rest() {
	t.Ended = ""
	if t.wait(t.Retention); len(t.LooseEnds) == 0 {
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

// Lost returns a flagged record for a success whose flow does not exist, because a failover has lost its start or it was
// purged. Its aggregate id is its UUID, so that it keeps no flow from starting. The caller has set ID and TraceID.
func Lost(def *Definition, f Flow, aggregateID string, m Message) Result {
	f.Definition = def.Name
	f.AggregateType = def.AggregateType
	f.AggregateID = f.ID
	f.Data = []byte("null")
	f.State = Resolved
	f.StartedAt = m.Now
	f.Steps = []Step{}
	f.Retention = def.Retention
	f.BarrierRetention = def.BarrierRetention
	t := begin(def, f, m)
	t.ignore(EntryForeign, "")
	t.found(LooseEnd{Key: m.Key, Mismatch: fmt.Sprintf("a participant has carried out request %s for %s, whose flow is lost or purged", m.Key, aggregateID)})
	return t.result()
}
