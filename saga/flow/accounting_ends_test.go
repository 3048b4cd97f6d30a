package flow

import (
	"crypto/rand"
	"testing"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/mesh"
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

func TestIgnoredEventFlagsTheFlowHoweverItEnds(t *testing.T) {
	declined := Await[None](mesh.Topic[None]{Type: "declined", AggregateType: "hire"}).Check(func(None, None) error { return Refused("no funds") })
	paid := Await[None](mesh.Topic[payment]{Type: "paid", AggregateType: "hire"}).Or(declined)
	publish := func(r *dryRun, eventType string) {
		r.next(flowstate.Message{Type: eventType, AggregateType: "hire", PublishedID: rand.Text(), CommittedBy: r.now, Answer: flowstate.Answer{Payload: []byte(`{"Cents":1}`)}})
	}
	pay := func(r *dryRun) { r.answer(flowstate.TypeReplied, `{}`); publish(r, "paid") }
	older := flowstate.Message{Type: "paid", AggregateType: "hire", PublishedID: "older", Kept: true, CommittedBy: noon.Add(-2 * time.Second),
		Answer: flowstate.Answer{Payload: []byte(`{"Cents":1}`)}}
	otherCase, olderRefusal, otherTenant := older, older, older
	otherCase.AggregateType, otherCase.CommittedBy = "Hire", noon
	olderRefusal.Type = "declined"
	otherTenant.Tenant, otherTenant.CommittedBy = "globex", noon

	for name, c := range map[string]struct {
		step    Step[None]
		ignored []flowstate.Message
		end     func(*dryRun)
		want    string
	}{
		"cancelled":               {paid, []flowstate.Message{older}, func(r *dryRun) { r.cancel(); r.fire() }, "undone mismatch"},
		"cancelled, other case":   {paid, []flowstate.Message{otherCase}, func(r *dryRun) { r.cancel(); r.fire() }, "undone mismatch"},
		"earlier step refused":    {paid, []flowstate.Message{older}, func(r *dryRun) { r.answer(flowstate.TypeRefused, `{}`) }, "undone mismatch"},
		"declined":                {paid, []flowstate.Message{older}, func(r *dryRun) { r.answer(flowstate.TypeReplied, `{}`); publish(r, "declined") }, "undone mismatch"},
		"paid twice":              {paid.UndoInLate(), []flowstate.Message{older, olderRefusal}, pay, "done mismatch"},
		"paid after a decline":    {paid.UndoInLate(), []flowstate.Message{olderRefusal}, pay, "done"},
		"paid by two tenants":     {paid.UndoInLate(), []flowstate.Message{otherTenant}, pay, "done"},
		"event without an effect": {paid, []flowstate.Message{older}, pay, "done"},
	} {
		for when, afterEnd := range map[string]bool{"before the end": false, "after the end": true} {
			t.Run(name+", "+when, func(t *testing.T) {
				r := newDryRun(t, askBook, c.step)
				r.Headers = map[string]string{"tenant": "acme"}
				ignore := func() {
					for _, m := range c.ignored {
						r.next(m)
					}
				}
				if !afterEnd {
					ignore()
				}
				c.end(r)
				if afterEnd {
					ignore()
				}
				r.want(c.want)

				r.act(flowstate.ActionResolve)
				ignore()
				if r.Flagged() {
					t.Errorf("a duplicate flags the flow again: %s", r.Error)
				}
			})
		}
	}

	r := newDryRun(t, askBook.Undo(unbook), paid)
	r.next(older)
	r.cancel()
	r.fire()
	r.act(flowstate.ActionResolve)
	r.want("resolved mismatch")
}

func rent[Q any](payload Q) Step[None] {
	return Ask(Request[Q, None]{Consumer: "shop", Type: "rent"}, func(None) Q { return payload }).Undo(Undo[Q]{Consumer: "shop", Type: "refund"})
}

func TestUndoWithARenamedFieldFlagsTheFlow(t *testing.T) {
	type (
		stored struct {
			Tool  string
			Cents int
		}
		renamed struct {
			Tool   string
			Amount int
		}
		optional struct {
			Tool   string
			Amount int `json:",omitempty"`
		}
		added struct {
			Tool        string
			Cents, Days int
		}
	)
	for name, c := range map[string]struct {
		deployed     Step[None]
		answer, want string
	}{
		"renamed":             {rent(renamed{"saw", 100}), `{}`, "undone mismatch"},
		"renamed to optional": {rent(optional{"saw", 100}), `{}`, "undone mismatch"},
		"nothing to undo":     {rent(renamed{"saw", 100}), flowstate.UndoneWithoutRequest, "undone"},
		"removed":             {rent(optional{Tool: "saw"}), `{}`, "undone"},
		"added":               {rent(added{"saw", 100, 2}), `{}`, "undone"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDryRun(t, rent(stored{"saw", 100}))
			r.deploy(Definition[None]{Steps: []Step[None]{c.deployed}})
			r.cancel()
			r.answer(flowstate.TypeUndone, c.answer)
			r.want(c.want)
		})
	}
}
