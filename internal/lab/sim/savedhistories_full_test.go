//go:build full

package sim

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The histories in testdata once violated a rule. They are known to keep all rules, so a lead fails them too.
func playSaved(t *testing.T, keep func(file string) bool) {
	playEach(t, filter(must(filepath.Glob("testdata/*.txt")), keep), func(p *player, file string) {
		if r := p.judge(readHistory(file)); len(r.Violations) > 0 {
			t.Errorf("%s: %s\nsaved with its log as %s", file, r.Violations, r.save(strings.TrimSuffix(filepath.Base(file), ".txt")))
		}
	})
}

// isEveryday reports whether `make check` plays a saved history: the gate's, and those about the defaults.
func isEveryday(file string) bool {
	return readHistory(file).has("defaults") || slices.ContainsFunc(oldFaults, func(f oldFault) bool { return f.file() == file })
}

func TestSavedHistoriesViolateNoRule(t *testing.T) {
	t.Parallel()
	playSaved(t, isEveryday)
}

// These seeds keep the search itself working.
func TestSeedsBreakNoRule(t *testing.T) {
	t.Parallel()
	playEach(t, []uint64{1, 2, 4}, func(p *player, seed uint64) {
		if r := p.judge(Generate(seed)); verdictOf(r.Violations) > Lead {
			t.Errorf("seed %d: %s\nsaved with its log as %s", seed, r.Violations, r.save(fmt.Sprint("seed-", seed)))
		}
	})
}
