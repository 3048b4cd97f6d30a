package sim

import (
	"slices"
	"testing"
)

func TestSeedGivesOneHistoryThatCanBeReadBack(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		text := Generate(seed).String()
		read, err := Parse(text)
		if err != nil || read.String() != text || Generate(seed).String() != text {
			t.Fatalf("seed %d does not give one history (%v):\n%s", seed, err, text)
		}
	}
}

func TestShrinkKeepsOnlyTheLinesThatMatter(t *testing.T) {
	t.Parallel()
	h := slices.Concat(Generate(7, "failures"), History{{"write", "m99", "agg=2", "script=fail"}}, Generate(8), History{{"skip", "m99"}})
	small := Shrink(h, Violation{}, 200, func(h History) bool { return h.has("m99+script=fail") && h.has("skip+m99") })
	if want := "write m99 script=fail\nskip m99\n"; small.String() != want {
		t.Errorf("got\n%swant\n%s", small, want)
	}
}
