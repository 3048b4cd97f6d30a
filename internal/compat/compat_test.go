package compat

import (
	"os"
	"strings"
	"testing"
)

func TestVariableTakesAReleaseOrNames(t *testing.T) {
	for value, want := range map[string][2]bool{
		"": {}, "0.4": {true, true}, "debounce-key": {true, false}, " shared-key, debounce-key,": {true, true},
	} {
		t.Setenv(Variable, value)
		if got := [2]bool{DebounceKey.Old(), SharedKey.Old()}; got != want || Check() != nil {
			t.Errorf("%q: got %v and %v, want %v", value, got, Check(), want)
		}
	}
	t.Setenv(Variable, "shared-key,debounce")
	if err := Check(); err == nil || !strings.Contains(err.Error(), `JETMESH_COMPAT has the unknown name "debounce"`) {
		t.Errorf("got %v, want the unknown name", err)
	}
}

func TestReleaseStandsOnlyForItsOwnDifferences(t *testing.T) {
	for value, want := range map[string][2]bool{
		"0.4": {true, false}, "0.5": {false, true}, "0.4,0.5": {true, true}, "0.4,refill-from": {true, true},
	} {
		t.Setenv(Variable, value)
		if got := [2]bool{SharedKey.Old(), RefillFrom.Old()}; got != want || Check() != nil {
			t.Errorf("%q: got %v and %v, want %v", value, got, Check(), want)
		}
	}
}

func TestManualHasEachDifference(t *testing.T) {
	next := map[string]string{"0.4": "0.5", "0.5": "0.6", "0.6": "0.7", "0.7": "0.8"}
	for number, differences := range releases {
		page, err := os.ReadFile("../../docs/upgrade/" + next[number] + ".md")
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range differences {
			if !strings.Contains(string(page), "\n| `"+string(d)+"` |") {
				t.Errorf("the upgrade page of %s has no row for %s", next[number], d)
			}
		}
	}
}
