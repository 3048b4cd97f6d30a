package flowops

import (
	"strings"
	"testing"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/outbox/store"
	"jetmesh/outbox"
)

func TestAdviceOnHandledRequestFollowsTheFlowsProblem(t *testing.T) {
	t.Parallel()
	handled := &store.Row{Status: outbox.StatusDispatched}
	for problem, want := range map[string]string{
		"":                     "its answer has not arrived",
		flowstate.UndoTimedOut: "its answer has not arrived",
		flowstate.UndoRefused:  "refused it. Fix the cause",
		flowstate.UndoTooOld:   "See the flow's error",
	} {
		if got := requestOf(handled, problem).Advice; !strings.Contains(got, want) {
			t.Errorf("problem %q: got the advice %q, want %q in it", problem, got, want)
		}
	}
}
