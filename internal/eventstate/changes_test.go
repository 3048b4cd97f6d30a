package eventstate

import (
	"slices"
	"testing"
)

func TestStagesAgreeWithTheStatesThatUsersSee(t *testing.T) {
	for _, s := range stages {
		if !slices.Contains(Statuses(s.state), s.status) {
			t.Errorf("a filter for %s misses the stage %s", s.state, s.stage)
		}
		for _, tracked := range s.tracked {
			row := Row{Status: s.status, Tracked: tracked, RetryPlanned: s.state == Retrying, Unowned: s.stage == unowned}
			if got := row.Stage(); got != s.stage {
				t.Errorf("%+v is %q, want %q", row, got, s.stage)
			}
		}
	}
}

func TestOnlyANewGenerationChangesAHandledOrSkippedRow(t *testing.T) {
	for _, c := range changes {
		if c.generation(1, 1) && (slices.Contains(c.from, handled) || slices.Contains(c.from, skipped)) {
			t.Errorf("%s: the generation may stay", c.by)
		}
	}
}

func TestOnlyListedChangesAreAllowed(t *testing.T) {
	before := Row{Status: "failed", Tracked: "failed", Generation: 1}
	for after, want := range map[Row]bool{
		before: true,
		{Status: "pending", Tracked: "replay", Generation: 2}:    true,
		{Status: "pending", Tracked: "replay", Generation: 1}:    false,
		{Status: "pending", Tracked: "held", Generation: 1}:      false,
		{Status: "dispatched", Generation: 1}:                    true,
		{Status: "dispatched", Generation: 0}:                    false,
		{Status: "dispatched", Tracked: "failed", Generation: 1}: false,
	} {
		if got := Allowed(before, after); got != want {
			t.Errorf("an exhausted row may become %+v: %t, want %t", after, got, want)
		}
	}
}
