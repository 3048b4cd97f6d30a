package flow

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/mesh"
)

type booking struct{ Cents, Tip int }

func await(eventType string) AwaitStep[booking, int] {
	return Await[booking](mesh.Topic[int]{Type: eventType})
}

func never(booking) bool { return false }

// A script moves one flow on without servers.
type script struct {
	t    *testing.T
	def  *flowstate.Definition
	flow flowstate.Flow
	seen []string // each request, call of Late and problem
}

func startScript(t *testing.T, steps ...Step[booking]) *script {
	s := &script{t: t}
	s.deploy(steps...)
	result, err := flowstate.Start(s.def, flowstate.Flow{ID: "f", Data: []byte(`{"Cents":100,"Tip":0}`)}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	s.store(result)
	return s
}

func (s *script) deploy(steps ...Step[booking]) {
	def, err := Definition[booking]{Name: "booking", Steps: steps}.compile()
	if err != nil {
		s.t.Fatal(err)
	}
	def.HasLate = true
	s.def = def
}

func (s *script) store(r flowstate.Result) {
	progress, _ := json.Marshal(r.Flow)
	s.flow = flowstate.Flow{ID: r.Flow.ID, Data: r.Flow.Data, History: r.Flow.History}
	if err := json.Unmarshal(progress, &s.flow); err != nil {
		s.t.Fatal(err)
	}
	for _, request := range r.Send {
		s.seen = append(s.seen, request.To.Type+":"+string(request.Payload))
	}
	for _, l := range r.Late {
		s.seen = append(s.seen, string(l.Reason)+":"+string(l.Answer.Payload))
	}
}

// play takes words such as "paid:1" for an event with its payload, and "cancel". It returns what has happened.
func (s *script) play(words string) string {
	for word := range strings.FieldsSeq(words) {
		m := flowstate.Message{Now: time.Now(), Action: word}
		if eventType, payload, isEvent := strings.Cut(word, ":"); isEvent {
			m = flowstate.Message{Now: m.Now, Type: eventType, PublishedID: fmt.Sprint(s.flow.Version), Answer: flowstate.Answer{Payload: []byte(payload)}}
		}
		s.store(flowstate.Next(s.def, s.flow, m))
	}
	return strings.TrimSpace(strings.Join(s.seen, " ") + " " + string(s.flow.State) + " " + s.flow.Problem)
}

type steps = []Step[booking]

func TestLateHasItsReasonUnlessTheEventIsExpected(t *testing.T) {
	t.Parallel()
	paid, shipped := await("paid"), await("shipped")
	passed := paid.If(never)
	checked := paid.Check(func(_ booking, cents int) error {
		if cents == 0 {
			return Refused("declined")
		}
		return nil
	})
	for i, c := range []struct {
		steps      steps
		play, want string
	}{
		{steps{paid}, "paid:1 paid:2", "second_event:2 done"},
		{steps{paid}, "cancel paid:1 paid:2", "too_late:1 second_event:2 undone"},
		{steps{shipped, paid}, "paid:1 cancel", "too_late:1 undone"},
		{steps{paid.Or(shipped)}, "paid:1 shipped:2 paid:3", "too_late:2 second_event:3 done"},
		{steps{checked}, "paid:0 paid:1", "too_late:1 undone"},
		{steps{checked}, "cancel paid:0 paid:1", "too_late:1 undone"},
		{steps{shipped, passed}, "paid:1 shipped:2 paid:3", "passed_over:1 passed_over:3 done"},
		{steps{paid.UndoInLate(), shipped}, "paid:1 paid:2 cancel", "step_undone:1 second_event:2 undone"},
		{steps{NoReturn[booking](), checked.UndoInLate()}, "paid:0 paid:1", "refused:0 done"},

		{steps{shipped.AllowMore()}, strings.Repeat("shipped:1 ", 300), "done"},
		{steps{paid, shipped.AllowMore()}, strings.Repeat("shipped:1 ", 30) + "paid:1", "done"},
		{steps{shipped.AllowMore(), shipped.Named("second")}, "shipped:1 shipped:2", "done"},
		{steps{shipped.AllowMore()}, "cancel shipped:1 shipped:2", "too_late:1 second_event:2 undone"},
		{steps{shipped.AllowMore().Or(paid)}, "shipped:1 shipped:2 paid:3", "too_late:3 done"},
		{steps{paid.AllowMore().UndoInLate(), shipped}, "paid:1 paid:2 shipped:3 paid:4", "done"},
		{steps{paid.AllowMore().UndoInLate(), shipped}, "paid:1 paid:2 cancel", "step_undone:1 second_event:2 undone"},
		{steps{paid.AllowMore().Or(shipped)}, "shipped:1 paid:2", "too_late:2 done"},
		{steps{paid, await("packed"), shipped.AllowMore()}, strings.Repeat("shipped:1 ", 30) + "paid:1 paid:2 packed:3", "second_event:2 done"},

		{steps{paid.UndoInLate()}, "paid:1 paid:2", "second_event:2 done"},
		{steps{shipped, passed}, "shipped:1 paid:2", "passed_over:2 done"},
		{steps{paid.Apply(func(*booking, int) {})}, "paid:null", "running code_failed"},
	} {
		if got := startScript(t, c.steps...).play(c.play); got != c.want {
			t.Errorf("case %d, %.40s: got %q, want %q", i, c.play, got, c.want)
		}
	}
}

func TestSecondEventThatWasStoredWithoutAReasonGetsOne(t *testing.T) {
	t.Parallel()
	s := startScript(t, await("paid").UndoInLate(), await("shipped"))
	s.play("paid:1 paid:2")
	s.flow.LooseEnds[0].Reason = ""
	if got, want := s.play("cancel"), "step_undone:1 second_event:2 undone"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFlowGoesOnAfterATwinWasAppendedButNotInserted(t *testing.T) {
	t.Parallel()
	ask := func(cents func(booking) int) AskStep[booking, int, None] {
		return Ask(Request[int, None]{Consumer: "bank", Type: "charge"}, cents)
	}
	full, deposit := ask(func(b booking) int { return b.Cents }), ask(func(b booking) int { return b.Cents / 10 })
	balance := ask(func(b booking) int { return b.Cents * 9 / 10 })
	tip, halfTip := ask(func(b booking) int { return b.Tip }), ask(func(b booking) int { return b.Tip / 2 })
	quoted := await("quoted").Apply(func(b *booking, cents int) { *b = booking{cents, cents} })
	seen := await("seen")
	const stalls = "running unknown_step"
	for name, c := range map[string]struct {
		before, after steps
		want          string
	}{
		"appended":                      {steps{seen, full}, steps{seen, full, tip.Named("tip")}, "charge:100 running"},
		"appended with equal payload":   {steps{seen, full}, steps{seen, full, full.Named("again")}, "charge:100 running"},
		"appended after another step":   {steps{seen, full, quoted}, steps{seen, full, quoted, tip.Named("tip")}, "charge:100 running"},
		"appended Await":                {steps{quoted, seen}, steps{quoted, seen, seen.Named("again")}, "done"},
		"inserted directly before":      {steps{seen, full}, steps{seen, deposit, full.Named("rest")}, stalls},
		"inserted, and both differ":     {steps{seen, full}, steps{seen, deposit, balance.Named("rest")}, stalls},
		"inserted, and equal so far":    {steps{quoted, tip}, steps{quoted, halfTip, tip.Named("rest")}, stalls},
		"inserted with a condition":     {steps{seen, full}, steps{seen, full.If(never), full.Named("rest")}, stalls},
		"inserted further up":           {steps{seen, full}, steps{deposit, seen, full.Named("rest")}, stalls},
		"inserted in the older's place": {steps{seen, full, quoted}, steps{seen, deposit, quoted, full.Named("rest")}, stalls},
		"appended under the old name":   {steps{seen, full}, steps{seen, full.Named("first"), tip}, stalls},
		"Await that may be either":      {steps{quoted}, steps{quoted, quoted.Named("again")}, stalls},
	} {
		s := startScript(t, c.before...)
		s.deploy(c.after...)
		if got := s.play("quoted:50 seen:1"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}

	s := startScript(t, quoted, seen, full)
	s.play("quoted:50")
	s.deploy(quoted, seen, full, deposit.Named("fee"))
	if got := s.play("seen:1"); got != "charge:50 running" {
		t.Errorf("appended after an Apply has run: got %q", got)
	}

	early := ask(func(booking) int {
		t.Error("a payload was made from data that its step will not have")
		return 0
	})
	startScript(t, quoted, early)
	startScript(t, seen, early.If(never))

	s = startScript(t, seen, full)
	s.flow.Steps[1].Digest = 0
	s.deploy(seen, full, tip.Named("tip"))
	if got := s.play("seen:1"); got != stalls {
		t.Errorf("stored without a digest: got %q, want %q", got, stalls)
	}
}

func TestStartCallsTheConditionOfALaterStep(t *testing.T) {
	t.Parallel()
	called := false
	startScript(t, await("paid"), Sleep[booking](time.Hour).If(func(booking) bool {
		called = true
		return true
	}))
	if !called {
		t.Error("the condition was not called, so the step has no digest")
	}
}

func (s *script) update(data string) {
	result, err := flowstate.Update(s.def, s.flow, time.Now(), func(json.RawMessage) (json.RawMessage, error) { return []byte(data), nil })
	if err != nil {
		s.t.Fatal(err)
	}
	s.store(result)
}

func TestSecondPaymentIsNotDroppedBecauseOfAnUpdate(t *testing.T) {
	s := startScript(t, await("paid").Check(func(b booking, cents int) error {
		if cents != b.Cents {
			return Refused("the wrong amount")
		}
		return nil
	}), await("shipped"))
	s.play("paid:100 paid:100")
	s.update(`{"Cents":150}`)
	if got := s.play("cancel"); got != "undone mismatch" {
		t.Errorf("got %q, want a flagged flow", got)
	}
}

func TestUpdatedFlowRecognizesItsStepBesideAnAppendedTwin(t *testing.T) {
	now := time.Now()
	paid := await("paid").Until(func(b booking) time.Time { return now.AddDate(0, 0, b.Cents) })
	s := startScript(t, paid)
	s.deploy(paid, await("paid").Named("balance"))
	s.update(`{"Cents":150}`)
	if got := s.play("paid:1"); got != "done" {
		t.Errorf("got %q, want done", got)
	}
}

func TestDroppedAllowedEventsFlagOnlyAnUndoneFlow(t *testing.T) {
	t.Parallel()
	paid, scanned := await("paid"), await("scanned").AllowMore()
	for n, afterTheEnd := range map[int]string{25: "undone", 450: "undone mismatch"} {
		scans := "scanned:1 " + strings.Repeat("scanned:2 ", n)
		for name, c := range map[string]struct {
			steps              steps
			play, late, ending string
		}{
			"cancelled":           {steps{paid, scanned}, scans + "cancel", "too_late:1", "undone mismatch"},
			"after the end":       {steps{paid, scanned}, "cancel " + scans + "paid:3", "too_late:3", afterTheEnd},
			"passed over":         {steps{scanned.If(never), paid}, scans + "paid:3", "passed_over:1", "done"},
			"beside another type": {steps{paid.AllowMore().UndoInLate(), await("packed"), scanned}, scans + "paid:3 paid:4 cancel", "second_event:4", "undone mismatch"},
			"UndoInLate, done":    {steps{scanned.UndoInLate(), paid}, scans + "paid:3", "", "done"},
			"UndoInLate, undone":  {steps{paid, scanned.UndoInLate()}, scans + "cancel", "too_late:1", "undone mismatch"},
			"without AllowMore":   {steps{paid, await("scanned")}, scans + "cancel", "too_late:1", "undone mismatch"},
		} {
			s := startScript(t, c.steps...)
			if got := s.play(c.play); !strings.Contains(got, c.late) || !strings.HasSuffix(" "+got, " "+c.ending) {
				t.Errorf("%s, %d events: got %q, want %q and %q", name, n, got, c.late, c.ending)
			}
		}
	}
}

func TestUndoneFlowIsFlaggedForDroppedEventsThatLateWouldGet(t *testing.T) {
	t.Parallel()
	paid, packed, scanned := await("paid"), await("packed"), await("scanned").AllowMore()
	scans := func(n int) string { return strings.Repeat("scanned:1 ", n) }
	const flagged = "undone mismatch"
	for name, c := range map[string]struct {
		steps        steps
		play, ending string
	}{
		"all are kept":           {steps{paid, scanned}, scans(21) + "cancel", "undone"},
		"one is dropped":         {steps{paid, scanned}, scans(22) + "cancel", flagged},
		"hundreds are dropped":   {steps{paid, scanned}, scans(450) + "cancel", flagged},
		"all passed on at once":  {steps{paid, scanned}, "cancel " + scans(30), "undone"},
		"dropped after the end":  {steps{paid, scanned}, "cancel " + scans(201), flagged},
		"done":                   {steps{paid, scanned}, scans(450) + "paid:2", "done"},
		"undone after its step":  {steps{paid, scanned, packed}, scans(450) + "paid:2 cancel", "undone"},
		"passed over, done":      {steps{packed, scanned.If(never), paid}, scans(30) + "packed:2 paid:3 " + scans(200), "done"},
		"passed over, undone":    {steps{scanned.If(never), paid}, scans(30) + "cancel", flagged},
		"the step's other type":  {steps{packed.Or(scanned), paid}, "packed:2 " + scans(30) + "cancel", flagged},
		"beside 20 late answers": {steps{paid, packed, scanned}, scans(30) + strings.Repeat("paid:2 ", 21) + "packed:3", "done"},
	} {
		if got := " " + startScript(t, c.steps...).play(c.play); !strings.HasSuffix(got, " "+c.ending) {
			t.Errorf("%s: got %q, want %q", name, got[max(len(got)-60, 0):], c.ending)
		}
	}
}
