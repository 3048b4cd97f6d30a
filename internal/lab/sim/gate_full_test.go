//go:build full

package sim

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

var gate = flag.String("gate", "", "put back the old faults that match this regular expression, and search for each")

// TestGate is `make sim-gate`. It reports how soon the search finds each old fault, and fails if it misses too many.
func TestGate(t *testing.T) {
	if *gate == "" {
		return
	}
	sound := newPlayer(t)
	for _, list := range faultLists {
		tried := filter(list.faults, func(f oldFault) bool { return regexp.MustCompile(*gate).MatchString(f.name) })
		var missed []string
		for _, f := range tried {
			if !catches(t, sound, f) {
				missed = append(missed, f.name)
			}
		}
		fmt.Printf("%s: caught %d of %d, missed %q\n\n", list.name, len(tried)-len(missed), len(tried), missed)
		if len(missed) > len(list.faults)-list.needed {
			t.Errorf("%s: it must catch %d of %d, but has missed %q", list.name, list.needed, len(list.faults), missed)
		}
	}
}

// catches counts only a history that passes without the fault.
func catches(t *testing.T, sound *player, f oldFault) bool {
	dir := t.TempDir()
	binary := filepath.Join(dir, "sim.test")
	build := exec.Command("go", "test", "-c", "-tags=full", "-vet=off", "-ldflags=-s -w", "-o", binary, "-overlay", must(f.overlay(dir)))
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", f.name, err, out)
	}
	defer os.Remove(binary)
	out, _ := exec.Command(binary, "-test.run=^TestSearch$", "-until="+f.rules, "-shrink=0", "-with="+f.features, "-failures="+dir,
		fmt.Sprint("-duration=", *searchFor), fmt.Sprint("-histories=", *maxHistories), fmt.Sprint("-seed=", *firstSeed)).CombinedOutput() // it fails if it finds the fault
	for _, found := range regexp.MustCompile(`(?m)^\w+, seed (\d+): (`+f.rules+`) .*`).FindAllStringSubmatch(string(out), -1) {
		h := must(Parse(string(must(os.ReadFile(filepath.Join(dir, found[2]+"-"+found[1]+".txt"))))))
		if broken := sound.judge(h).Violations; len(broken) > 0 {
			t.Errorf("this history fails without the fault too: %s\n%s", broken[0], h)
			continue
		}
		fmt.Printf("%s: %.250s\n", f.name, found[0])
		return true
	}
	fmt.Printf("%s: missed by %s\n", f.name, regexp.MustCompile(`(?m)^\d+ histories in \w+`).Find(out))
	return false
}
