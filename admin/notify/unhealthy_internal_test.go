package notify

import (
	"testing"
	"time"
)

func TestMeshWideProblemEndsWithAnyCompleteVerdict(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	old := sharedVerdict{At: now.Add(-time.Hour), Problems: []sharedProblem{
		{problem: problem{Key: "own"}}, {problem: problem{Key: "shared"}, MeshWide: true},
	}}
	for name, c := range map[string]struct {
		other sharedVerdict
		left  int
	}{
		"complete": {sharedVerdict{At: now}, 1},
		"partial":  {sharedVerdict{At: now, Partial: true}, 2},
		"missing":  {sharedVerdict{}, 2},
	} {
		found := mergeVerdicts([]sharedVerdict{old, c.other}, now).problems
		if len(found) != c.left || found[0].Key != "own" || !found[0].stale {
			t.Errorf("beside a %s verdict: got %+v, want %d stale problems", name, found, c.left)
		}
	}
}
