package flowstate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"jetmesh/internal/tenant"
)

// Allows returns nil if the action may be taken now, and otherwise says why not.
func (f *Flow) Allows(action string) error {
	var why string
	undoes := action == ActionUndo || action == ActionCancel
	switch {
	case action == ActionErase:
	case action != ActionRetry && action != ActionSkip && action != ActionResolve && !undoes:
		why = "there is no such action"
	case f.Flagged() && action == ActionResolve:
	case f.Flagged() && action == ActionRetry && f.Problem == LateAnswer && f.State != Resolved && !f.Erased:
	case f.State.Finished():
		why = "it is " + string(f.State)
	case (action == ActionResolve || action == ActionSkip) && f.State != Dead:
		why = "it is " + string(f.State) + ", not dead"
	case action == ActionResolve:
	case f.Erased:
		why = "its data was erased: resolve it"
	case undoes && f.Cause != nil:
		why = "it has already begun to undo"
	case undoes && f.Ended != "":
		why = "it has ended as " + string(f.Ended) + ", and is open again only for a late answer"
	case undoes && f.pastNoReturn():
		why = "it is past its point of no return"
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

func (t *transition) handleAction() {
	if t.m.Action == ActionErase {
		t.erase()
		return
	}
	step, i := t.Step(), t.Current()
	t.log(Entry{Kind: t.m.Action, Step: step, Text: t.m.Reason, Actor: t.m.Actor})
	if t.m.Action == ActionResolve {
		t.resolve()
		return
	}
	t.reopen()
	switch {
	case t.m.Action == ActionUndo || t.m.Action == ActionCancel:
		t.beginUndo(t.m.Action, step, t.m.Reason)
	case t.m.Action == ActionSkip:
		t.Steps[i].Status = StepSkipped
		t.advance()
	// Only a flow past its point of no return stays at a refused step.
	case i >= 0 && t.Steps[i].Status == StepRefused:
		t.retryRefused(&t.Steps[i])
	case i >= 0 && t.Steps[i].Status == StepWaiting:
		t.ask(&t.Steps[i])
	default:
		t.advance()
	}
}

// retryRefused sends a refused step again. A request needs a new key, because the participant's barrier has recorded
// the old key as refused.
func (t *transition) retryRefused(s *Step) {
	if number, err := strconv.Atoi(strings.TrimPrefix(s.Key, t.ID+"/")); err == nil {
		s.Key = t.key(number + MaxSteps - 1)
	}
	s.StartedAt = t.m.Now
	s.Had = nil
	t.ask(s)
}

// resolve clears the flag of a finished flow, or closes a dead flow. If the dead flow has loose ends, closing it flags
// it, because no operator has seen them yet.
func (t *transition) resolve() {
	if t.State.Finished() {
		t.LooseEnds = nil
	} else {
		t.State = cmp.Or(t.Ended, Resolved)
		t.abandonEvents()
		if t.Ended == "" {
			t.flagMissedEvents()
		}
		t.log(Entry{Kind: string(t.State)})
	}
	t.schedulePurgeOrFlag()
}

func (t *transition) erase() {
	t.Data = json.RawMessage("null")
	t.Headers = tenant.Only(t.Headers)
	t.Error = ""
	t.Erased = true
	for i := range t.LooseEnds {
		t.LooseEnds[i].Answer.Payload = nil
	}
	for i := range t.Steps {
		s := &t.Steps[i]
		s.Request, s.Answer, s.Taken = nil, nil, nil
		s.Digest = 0
	}
	for i := range t.History {
		if e := &t.History[i]; e.Text != NoRequestRecorded {
			e.Text = ""
		}
	}
	if t.Cause != nil {
		t.Cause = &Cause{Kind: t.Cause.Kind, Step: t.Cause.Step}
	}
	t.log(Entry{Kind: EntryErased, Actor: t.m.Actor})
	if !t.State.Finished() {
		t.die(Erased, "the flow's data was erased before it finished: check its steps by hand, then resolve it")
	}
}
