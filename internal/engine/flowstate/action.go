package flowstate

import (
	"encoding/json"
	"fmt"
)

// Allows returns nil if an operator may take the action now, and otherwise says why not.
func (f *Flow) Allows(action string) error {
	var why string
	switch {
	case action == ActionErase:
	case action != ActionRetry && action != ActionUndo && action != ActionSkip && action != ActionResolve:
		why = "there is no such action"
	case f.State.Finished():
		why = "it is " + string(f.State)
	case (action == ActionResolve || action == ActionSkip) && f.State != Dead:
		why = "it is " + string(f.State) + ", not dead"
	case action == ActionResolve:
	case f.Erased:
		why = "its data was erased: resolve it"
	case action == ActionUndo && f.Cause != nil:
		why = "it has already begun to undo"
	case action == ActionSkip && (f.Cause == nil || f.Current() < 0):
		why = "it did not die of an undo"
	case action == ActionRetry && f.Problem == UndoTooOld:
		why = "its undo is too old: undo the step by hand, then skip it or resolve the flow"
	}
	if why != "" {
		return fmt.Errorf("cannot %.20s the flow: %s", action, why)
	}
	return nil
}

func (t *transition) act() {
	if t.m.Action == ActionErase {
		t.erase()
		return
	}
	step := t.Step()
	t.log(Entry{Kind: t.m.Action, Step: step, Text: t.m.Reason, Actor: t.m.Actor})
	t.State, t.Problem, t.Error, t.Attempts = Running, "", "", 0
	if t.Cause != nil {
		t.State = Undoing
	}
	i := t.Current()
	waits := i >= 0 && t.Steps[i].Status == StepWaiting
	switch {
	case t.m.Action == ActionResolve:
		t.finish(Resolved)
	case t.m.Action == ActionUndo:
		if waits {
			t.Steps[i].Status = StepUnknown
		}
		t.turnBack(ActionUndo, step, t.m.Reason)
	case t.m.Action == ActionSkip:
		t.Steps[i].Status = StepSkipped
		t.advance()
	case waits:
		t.ask(&t.Steps[i])
	default:
		t.advance()
	}
}

func (t *transition) erase() {
	t.Data, t.Error, t.Erased = json.RawMessage("null"), "", true
	for i := range t.Steps {
		t.Steps[i].Request, t.Steps[i].Answer = nil, nil
	}
	for i := range t.History {
		t.History[i].Text = ""
	}
	if t.Cause != nil {
		t.Cause = &Cause{Kind: t.Cause.Kind, Step: t.Cause.Step}
	}
	t.log(Entry{Kind: EntryErased, Actor: t.m.Actor})
	if !t.State.Finished() {
		t.die(Erased, "the flow's data was erased before it finished: check its steps by hand, then resolve it")
	}
}
