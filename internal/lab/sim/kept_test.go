package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
)

// The histories in testdata once broke a rule. The seeds keep the search itself working.
func TestKeptHistoriesAndSeedsBreakNoRule(t *testing.T) {
	t.Parallel()
	histories := map[string]History{}
	for _, file := range must(filepath.Glob("testdata/*.txt")) {
		histories[file] = must(Parse(string(must(os.ReadFile(file)))))
	}
	for _, seed := range []uint64{1, 2, 4} {
		histories[fmt.Sprint("seed ", seed)] = Generate(seed)
	}
	players, known := make(chan *player, 2), knownFaults(t)
	for range cap(players) {
		players <- newPlayer(t)
	}
	var playing sync.WaitGroup
	for name, h := range histories {
		p := <-players
		playing.Go(func() {
			defer func() { players <- p }()
			for _, v := range p.judge(h).Violations {
				if !slices.ContainsFunc(known, func(k KnownFault) bool { return k.Explains(h, v) }) {
					t.Errorf("%s: %s\n%s", name, v, h)
				}
			}
		})
	}
	playing.Wait()
}

// A fault that no longer shows must leave the list, where it would hide others.
func TestKnownFaultsStillShow(t *testing.T) {
	if !*checkKnown {
		return
	}
	p := newPlayer(t)
	for _, k := range knownFaults(t) {
		found := p.judge(k.History).Violations
		if !slices.ContainsFunc(found, func(v Violation) bool { return k.Explains(k.History, v) }) {
			t.Errorf("%s shows %v; if it is fixed, move its history to testdata", k.Name, found)
		}
	}
}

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
