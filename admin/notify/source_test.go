package notify

import (
	"slices"
	"testing"
)

// It is not parallel, because the sources are global.
func TestRulesMayNameAnAddedSource(t *testing.T) {
	before := slices.Clone(sources.names)
	defer func() { sources.names = before }()
	for range 2 {
		if err := AddSource("stock.low"); err != nil {
			t.Fatal(err)
		}
	}
	if err := AddSource("Stock low"); err == nil {
		t.Error("a name with a space was accepted")
	}
	if got := Sources(); !slices.Equal(got, append(slices.Clone(before), "stock.low")) {
		t.Errorf("the sources are %q", got)
	}
}
