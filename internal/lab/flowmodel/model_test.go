package flowmodel

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/outbox/outboxtest"
)

var seeds = flag.Uint64("seeds", 1000, "how many worlds the model runs")

func TestMain(m *testing.M) { outboxtest.Main(m) }

// runSeed returns the world at its end, and the rule that it broke, if any.
func runSeed(seed uint64, d defect) (w *world, broken violation) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case violation:
			broken = p
		default:
			panic(fmt.Sprintf("seed %d: %v", seed, p))
		}
	}()
	w = newWorld(seed, d)
	w.run()
	return w, violation{}
}

func TestEveryFlowEndsWithAllItsEffectsOrNone(t *testing.T) {
	t.Parallel()
	reached := map[string]int{}
	for seed := range *seeds {
		w, broken := runSeed(seed, none)
		if broken.rule != "" {
			t.Errorf("seed %d breaks the rule %q: %s", seed, broken.rule, broken.text)
			t.Fatal("\n" + strings.Join(w.log, "\n"))
		}
		reached[w.flow.Problem]++
		for _, e := range w.flow.History {
			reached[e.Kind]++
		}
	}
	t.Log(reached)
	for _, want := range []string{
		string(flowstate.Done), string(flowstate.Undone), string(flowstate.Resolved), flowstate.ActionRetry, flowstate.ActionUndo, flowstate.ActionSkip,
		flowstate.UnknownStep, flowstate.CodeFailed, flowstate.UndoTimedOut, flowstate.UndoRefused, flowstate.UndoTooOld, flowstate.Erased,
		flowstate.EntryKept, flowstate.EntryTimedOut, flowstate.EntryRefused, flowstate.EntryDuplicate, flowstate.EntryLate, flowstate.EntryForeign,
		flowstate.EntryLateCall, flowstate.EntrySkipped,
	} {
		if reached[want] == 0 {
			t.Errorf("no seed reaches %s, so the model proves nothing about it", want)
		}
	}
}

func TestEachMechanismIsNeeded(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		defect defect
		breaks string
	}{
		"an undo that comes first leaves no row": {noTombstone, "effects"},
		"requests never expire":                  {noExpiry, "effects"},
		"an undo may be older than the barrier":  {noAgeLimit, "effects"},
		"timers have no numbers":                 {noTimerNumbers, "deadline"},
		"replies have no keys":                   {noKeys, "ignored"},
		"a step that timed out is not undone":    {timeoutRefuses, "effects"},
		"an early event is dropped":              {dropEarlyEvents, "kept"},
		"a stalled flow has no timer":            {lostTimer, "ends"},
		"a second event is a duplicate":          {oneEventOfAType, "accounted"},
		"a skip is not reported":                 {silentSkips, "accounted"},
	} {
		var broken violation
		for seed := uint64(0); seed < 2000 && broken.rule != c.breaks; seed++ {
			_, broken = runSeed(seed, c.defect)
		}
		if broken.rule != c.breaks {
			t.Errorf("%s: no seed breaks the rule %q", name, c.breaks)
		}
	}
}
