package flowstate

import (
	"fmt"
	"slices"

	"jetmesh/internal/jsonx/jsonfields"
)

// An event that Check refuses may still have had an effect, such as a payment of the wrong amount. It reaches Late only
// if its step has UndoInLate, because a Late that does not expect it may take any event for a payment. Otherwise it flags
// the flow, unless the flow is undone and the refusal is certain.

// refusedEvent returns the loose end that flags a flow for a refused event.
func refusedEvent(step string, event Answer, but string) LooseEnd {
	return LooseEnd{Step: step, Mismatch: fmt.Sprintf("step %s refuses event %s (%s), but %s: give it back if it had an effect; "+
		"with UndoInLate, Late gets such events", step, clean(event.ID), event.Type, but)}
}

// incompleteEvent returns the loose end that flags a flow for an event that Check cannot judge, because it lacks a field.
func incompleteEvent(step string, event Answer, err error) LooseEnd {
	return LooseEnd{Step: step, Mismatch: fmt.Sprintf("step %s cannot tell whether it refuses event %s (%s): give it back if it had an effect; %s",
		step, clean(event.ID), event.Type, clean(err.Error()))}
}

// keepRefusedEvent makes a loose end of an event that has refused its step past the point of no return.
func (t *transition) keepRefusedEvent(s *Step, def *StepDefinition, event Answer) {
	if !def.UndoInLate {
		t.addLooseEnd(refusedEvent(s.Name, event, "the flow is past its point of no return"))
		return
	}
	t.addLooseEnd(LooseEnd{Step: s.Name, Answer: event, Refused: true})
}

// settleRefusals drops the late events of an undone flow that would have refused their step, and so agree with its result.
func (t *transition) settleRefusals() {
	var left []LooseEnd
	for _, l := range t.LooseEnds {
		switch refuses, err := t.refusesUndoneStep(l); {
		case jsonfields.IsIncomplete(err):
			left = append(left, incompleteEvent(l.Step, l.Answer, err))
		case !refuses || err != nil:
			left = append(left, l)
		case t.dataDiffersAt(l.Step):
			left = append(left, refusedEvent(l.Step, l.Answer, "its Check has run on other data than the step would have"))
		default:
			t.log(Entry{Kind: EntryAgreed, Step: l.Step})
		}
	}
	t.LooseEnds = left
}

func (t *transition) refusesUndoneStep(l LooseEnd) (bool, error) {
	def := t.def.find(t.stepNamed(l.Step))
	if def == nil || def.UndoInLate || t.Cause == nil {
		return false, nil
	}
	e := def.event(l.Answer.Type)
	if e == nil || e.Refuses == nil {
		return false, nil
	}
	refuses, _, err := e.Refuses(t.Data, l.Answer)
	return refuses, err
}

// dataDiffersAt reports whether an update or an Apply may lie between a step and the place where the flow has stopped.
func (t *transition) dataDiffersAt(step string) bool {
	if t.Updated {
		return true
	}
	var at, last int
	for i, s := range t.Steps {
		if s.Name == step {
			at = i
		}
		if s.Status != StepPending {
			last = i
		}
	}
	between := t.Steps[min(at, last):max(at, last)]
	if t.Steps[at].Status == StepDone {
		between = t.Steps[at : last+1]
	}
	return slices.ContainsFunc(between, func(s Step) bool {
		def := t.def.find(&s)
		return !s.NotNeeded && s.Kind == "" && (def == nil || def.applies())
	})
}

func (d *StepDefinition) applies() bool {
	return d.Apply != nil || slices.ContainsFunc(d.Events, func(e EventDefinition) bool { return e.Apply != nil })
}
