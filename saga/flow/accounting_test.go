package flow

import (
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/mesh"
)

type payment struct{ Cents int }

var (
	noon      = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	awaitGo   = Await[None](mesh.Topic[None]{Type: "go"})
	awaitPaid = Await[None](mesh.Topic[payment]{Type: "paid"})
	askBook   = Ask(Request[None, None]{Consumer: "hotel", Type: "book"}, func(n None) None { return n })
	unbook    = Undo[None]{Consumer: "hotel", Type: "unbook"}
)

// A dryRun moves one flow, which starts at noon, without servers.
type dryRun struct {
	flowstate.Flow
	t    *testing.T
	def  *flowstate.Definition
	now  time.Time
	last flowstate.Result
}

func newDryRun(t *testing.T, steps ...Step[None]) *dryRun {
	r := &dryRun{t: t, now: noon}
	r.deploy(Definition[None]{Steps: steps})
	started, err := flowstate.Start(r.def, flowstate.Flow{ID: "flow", Data: []byte(`{}`), BeganAt: noon}, noon)
	if err != nil {
		t.Fatal(err)
	}
	r.Flow = started.Flow
	return r
}

func (r *dryRun) deploy(d Definition[None]) {
	d.Name = "stay"
	def, err := d.compile()
	if err != nil {
		r.t.Fatal(err)
	}
	r.def = def
}

func (r *dryRun) next(m flowstate.Message) {
	m.Now = r.now
	r.last = flowstate.Next(r.def, r.Flow, m)
	r.Flow = r.last.Flow
}

func (r *dryRun) act(action string) { r.next(flowstate.Message{Action: action}) }

func (r *dryRun) fire() {
	if r.DueAt.After(r.now) {
		r.now = r.DueAt
	}
	r.next(flowstate.Message{Type: flowstate.TypeTimer, Timer: r.Timer})
}

func (r *dryRun) answer(eventType, payload string) {
	r.next(flowstate.Message{Type: eventType, Key: r.stepKey(), Answer: flowstate.Answer{Payload: []byte(payload)}})
}

func (r *dryRun) stepKey() string {
	for _, s := range r.Steps {
		if s.Key != "" {
			return s.Key
		}
	}
	return ""
}

// event delivers an event that happened at a time, and has only now entered the log.
func (r *dryRun) event(eventType, payload string, at time.Time) {
	e := mesh.Event{ID: rand.Text(), Type: eventType, Time: at, LoggedAt: r.now, Headers: map[string]string{mesh.PublishedIDHeader: rand.Text()}}
	r.next(message(mesh.Delivery[[]byte]{Event: e, Data: []byte(payload)}, r.now, r.now))
}

func (r *dryRun) want(stateAndProblem string) {
	r.t.Helper()
	if got := strings.TrimSpace(string(r.State) + " " + r.Problem); got != stateAndProblem {
		r.t.Errorf("the flow is %q (%s), want %q", got, r.Error, stateAndProblem)
	}
}

func TestUndoThatRunsAfterAnOperatorGaveUpOnItFlagsTheFlowOnce(t *testing.T) {
	for action, end := range map[string]string{flowstate.ActionSkip: "undone", flowstate.ActionResolve: "resolved"} {
		givenUp := func(confirmedBefore bool) *dryRun {
			r := newDryRun(t, askBook.Undo(unbook))
			r.fire()
			r.fire()
			r.want("dead undo_timed_out")
			if confirmedBefore {
				r.answer(flowstate.TypeUndone, `{}`)
			}
			r.act(action)
			return r
		}
		r := givenUp(false)
		r.answer(flowstate.TypeUndone, flowstate.UndoneWithoutRequest)
		r.answer(flowstate.TypeUndoRefused, `{}`)
		r.want(end)

		r = givenUp(false)
		r.answer(flowstate.TypeUndone, `{}`)
		r.want(end + " mismatch")
		r.act(flowstate.ActionResolve)
		r.answer(flowstate.TypeUndone, `{}`)
		r.want(end)

		r = givenUp(true)
		r.answer(flowstate.TypeUndone, `{}`)
		r.want(end)
	}
}

func TestEventAfterUntilTakesNoStepAfterAnOutage(t *testing.T) {
	due := noon.Add(time.Minute)
	for name, goAt := range map[string]time.Time{"the step had begun": noon, "the step begins late": noon.Add(time.Hour)} {
		t.Run(name, func(t *testing.T) {
			afterOutage := func() *dryRun {
				r := newDryRun(t, awaitGo, awaitPaid.Until(func(None) time.Time { return due }))
				r.now = goAt
				r.event("go", `{}`, noon)
				r.now = noon.Add(time.Hour)
				return r
			}
			r := afterOutage()
			r.event("paid", `{}`, due.Add(5*time.Second))
			r.fire()
			r.want("undone late_answer")
			if r.Cause == nil || r.Cause.Reason != "no answer by 2030-01-01T12:01:00Z" || !r.now.Equal(noon.Add(time.Hour)) {
				t.Errorf("got the cause %+v at %s, want the step's deadline at once", r.Cause, r.now)
			}

			r = afterOutage()
			r.event("paid", `{}`, due.Add(-5*time.Second))
			r.want("done")

			r = afterOutage()
			r.act(flowstate.ActionRetry) // it sets a new deadline
			r.event("paid", `{}`, r.now)
			r.want("done")
		})
	}
}

func TestFlowThatLacksAnAddedNoReturnIsFlaggedIfAStepAfterItStays(t *testing.T) {
	for want, steps := range map[string][]Step[None]{
		"undone mismatch": {awaitGo, NoReturn[None](), askBook, awaitPaid},
		"undone":          {awaitGo, askBook, NoReturn[None](), awaitPaid},
	} {
		r := newDryRun(t, awaitGo, askBook.Undo(unbook), awaitPaid)
		r.deploy(Definition[None]{Steps: steps})
		r.event("go", `{}`, noon)
		r.answer(flowstate.TypeReplied, `{}`)
		r.act(flowstate.ActionCancel)
		r.want(want)
	}
}

func TestAwaitedEventOfAnotherTypeStallsOrFlagsTheFlow(t *testing.T) {
	refuse := awaitPaid.Check(func(None, payment) error { return Refused("too little") })
	for payload, want := range map[string]struct{ applied, refused, late string }{
		`{"Amount":900}`:      {"running code_failed", "running code_failed", "undone mismatch"},
		`{"Cents":0,"New":1}`: {"done", "undone", "undone"},
	} {
		r := newDryRun(t, awaitPaid.Apply(func(*None, payment) {}))
		r.event("paid", payload, noon)
		r.want(want.applied)

		r = newDryRun(t, awaitGo.Or(refuse))
		r.event("paid", payload, noon)
		r.want(want.refused)

		r = newDryRun(t, refuse)
		r.fire()
		r.event("paid", payload, r.now)
		r.want(want.late)

		r = newDryRun(t, awaitPaid) // nothing reads the payload
		r.event("paid", payload, noon)
		r.want("done")
	}
}

func TestRaisedRetentionReachesFinishedFlows(t *testing.T) {
	const month = 30 * 24 * time.Hour
	r := newDryRun(t, awaitGo)
	r.event("go", `{}`, noon)
	r.deploy(Definition[None]{Steps: []Step[None]{awaitGo}, Retention: month})
	r.fire()
	if r.last.Purge || !r.DueAt.Equal(noon.Add(month)) {
		t.Fatalf("got a purge: %t, and a timer at %s, want one a month after the end", r.last.Purge, r.DueAt)
	}
	r.fire()
	if !r.last.Purge {
		t.Error("the flow outlives the new retention")
	}
}

func TestFlowWhoseLateFailsStaysDoneForItsService(t *testing.T) {
	r := newDryRun(t, awaitGo)
	r.event("go", `{}`, noon)
	r.next(flowstate.Message{Type: "go", PublishedID: "second", Failure: "Late fails"})
	r.want("running code_failed")
	if f, err := view[None](&r.Flow); err != nil || f.State != Done {
		t.Errorf("got %s, %v, want done", f.State, err)
	}
}

func TestSecondNoReturnIsRefusedWithItsRemedy(t *testing.T) {
	_, err := Definition[None]{Name: "stay", Steps: []Step[None]{NoReturn[None](), NoReturn[None]()}}.compile()
	if err == nil || !strings.Contains(err.Error(), "keep only the first") || strings.Contains(err.Error(), "Named") {
		t.Errorf("got %v, want the advice to remove it", err)
	}
}
