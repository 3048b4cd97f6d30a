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

func TestHistoriesCoverTheRiskiestFeatures(t *testing.T) {
	t.Parallel()
	var histories []History
	for seed := range uint64(2000) {
		histories = append(histories, Generate(seed))
	}
	uses := func(wanted ...*feature) func(History) bool {
		return func(h History) bool {
			return len(filter(h.used(), func(f *feature) bool { return slices.Contains(wanted, f) })) == len(wanted)
		}
	}
	for _, c := range []struct {
		name  string
		has   func(History) bool
		least int
	}{
		{"the defaults", func(h History) bool { return h.has("set+defaults=yes") }, 1400},
		{"no setting at all", func(h History) bool { return h.has("set+defaults=yes") && h.has("tenanted=no") }, 400},
		{"own settings", func(h History) bool { return !h.has("defaults=yes") }, 250},
		{"both at once", func(h History) bool {
			return h.has("adopt+handler1+defaults=yes") && h.has("adopt+handler2+defaults=no")
		}, 200},
		{"kills", uses(&kills), 300},
		{"the gateway", func(h History) bool { return h.has("gateway=yes") && h.has("flow") }, 300},
		{"restores and retention", uses(&restores, &retention), 5},
		{"restores and schedules", uses(&restores, &recurrence), 5},
	} {
		n := len(filter(histories, c.has))
		t.Logf("%d of %d histories have %s", n, len(histories), c.name)
		if n < c.least {
			t.Errorf("want at least %d with %s", c.least, c.name)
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
