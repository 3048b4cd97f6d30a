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

func TestManualHasEachDifference(t *testing.T) {
	page, err := os.ReadFile("../../docs/upgrade/0.5.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range all {
		if !strings.Contains(string(page), "\n| `"+string(d)+"` |") {
			t.Errorf("the upgrade page of 0.5 has no row for %s", d)
		}
	}
}
