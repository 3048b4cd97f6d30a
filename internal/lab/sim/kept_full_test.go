//go:build full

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
