package flow

import (
	"strings"
	"testing"
	"time"

	"jetmesh/internal/flows/flowstate"
)

type (
	inEuros struct{ Euros int }
	inCents struct{ Cents int }
)

var (
	tipInEuros = Ask(Request[inEuros, int]{Consumer: "bank", Type: "tip"}, func(booking) inEuros { return inEuros{20} }).
			Undo(Undo[inEuros]{Consumer: "bank", Type: "untip"}).Apply(func(b *booking, euros int) { b.Tip = 100 * euros })
	tipInCents = Ask(Request[inCents, int]{Consumer: "bank", Type: "tip.v2"}, func(booking) inCents { return inCents{2000} }).
			Undo(Undo[inCents]{Consumer: "bank", Type: "untip.v2"}).Apply(func(b *booking, cents int) { b.Tip = cents })
)

// tipping starts a flow whose only step is before, and then deploys after.
func tipping(t *testing.T, version int, before, after Step[booking]) *script {
	compile := func(step Step[booking]) *flowstate.Definition {
		def, err := Definition[booking]{Name: "booking", Version: version, Steps: steps{step}}.compile()
		if err != nil {
			t.Fatal(err)
		}
		return def
	}
	result, err := flowstate.Start(compile(before), flowstate.Flow{ID: "f", Data: []byte(`{"Cents":0,"Tip":0}`)}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	s := &script{t: t, def: compile(after)}
	s.store(result)
	return s
}

func (s *script) answerFirstStep(eventType, payload string) {
	m := flowstate.Message{Now: time.Now(), Type: eventType, Key: s.flow.Steps[0].Key, Answer: flowstate.Answer{Payload: []byte(payload)}}
	s.store(flowstate.Next(s.def, s.flow, m))
}

func TestReplyReachesOnlyTheApplyOfItsRequest(t *testing.T) {
	replaced, renamed := tipInCents.Replaces(tipInEuros), tipInCents.Named("tip")
	const booked, stalled = `done {"Cents":0,"Tip":2000}`, `running unknown_step {"Cents":0,"Tip":0}`
	for name, c := range map[string]struct {
		version       int
		before, after Step[booking]
		reply, want   string
	}{
		"an old request":                {1, tipInEuros, replaced, "20", booked},
		"a new request":                 {1, replaced, replaced, "2000", booked},
		"a rollback":                    {1, replaced, tipInEuros, "2000", stalled},
		"without Replaces":              {1, tipInEuros, renamed, "20", stalled},
		"no Apply to get it wrong":      {1, tipInEuros, renamed.Apply(nil), "20", `done {"Cents":0,"Tip":0}`},
		"as released without a Version": {0, tipInEuros, renamed, "2000", booked},
	} {
		s := tipping(t, c.version, c.before, c.after)
		lacks, _ := s.def.Lacks(&s.flow)
		s.answerFirstStep(flowstate.TypeReplied, c.reply)
		s.seen = nil
		if got := s.play("") + " " + string(s.flow.Data); got != c.want || len(lacks) > 0 != (c.want == stalled) {
			t.Errorf("%s: got %s, and the forecast %q; want %s", name, got, lacks, c.want)
		}
	}
}

func TestUndoOfAReplacedRequestIsNoRename(t *testing.T) {
	for version, after := range (steps{tipInCents.Named("tip"), tipInCents.Replaces(tipInEuros)}) {
		s := tipping(t, version, tipInEuros, after)
		s.play("cancel")
		s.answerFirstStep(flowstate.TypeUndone, "{}")
		if got, want := s.play(""), `tip:{"Euros":20} untip:{"Euros":20} undone`; got != want {
			t.Errorf("version %d: got %s, want %s", version, got, want)
		}
	}
}

func TestMistakesWithReplacesAreNamed(t *testing.T) {
	for want, def := range map[string]Definition[booking]{
		"needs a Version":    {Steps: steps{tipInCents.Replaces(tipInEuros)}},
		"must be an Ask":     {Version: 1, Steps: steps{tipInCents.Replaces(await("paid"))}},
		"of another type":    {Version: 1, Steps: steps{tipInCents.Replaces(tipInCents)}},
		"must keep the name": {Version: 1, Steps: steps{tipInCents.Named("other").Replaces(tipInEuros)}},
	} {
		def.Name = "booking"
		if _, err := def.compile(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
