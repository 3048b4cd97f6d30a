package flow

import (
	"testing"

	"jetmesh/internal/flows/flowstate"
)

// cancel cancels the flow as its service does, without the definition.
func (r *dryRun) cancel() {
	r.Flow = flowstate.Next(nil, r.Flow, flowstate.Message{Now: r.now, Action: flowstate.ActionCancel}).Flow
}

func TestUndoneFlowAccountsForAReplyThatItHasNotApplied(t *testing.T) {
	stalled := func(ask Step[None]) *dryRun {
		r := newDryRun(t, ask)
		r.next(flowstate.Message{Type: flowstate.TypeReplied, Key: r.stepKey(), Answer: flowstate.Answer{Payload: []byte(`{"Room":7}`)}, Failure: "Done fails"})
		r.want("running code_failed")
		r.cancel()
		return r
	}
	r := stalled(askBook)
	r.fire()
	r.want("undone late_answer")

	for name, step := range map[string]Step[None]{"kept": askBook, "removed": awaitGo} {
		r = stalled(askBook)
		r.deploy(Definition[None]{Steps: []Step[None]{step}})
		r.def.HasLate = true
		r.fire()
		if late := r.last.Late; len(late) != 1 || late[0].Answer.Type != flowstate.TypeReplied || string(late[0].Answer.Payload) != `{"Room":7}` {
			t.Errorf("the step is %s, and Late gets %+v, want the reply", name, late)
		}
		r.answer(flowstate.TypeReplied, `{"Room":7}`)
		r.want("undone")
		if len(r.last.Late) > 0 {
			t.Error("Late gets a duplicate of the reply")
		}
	}

	r = stalled(askBook.Undo(unbook))
	r.answer(flowstate.TypeUndone, `{}`)
	r.want("undone")
}
