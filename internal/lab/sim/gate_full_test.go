//go:build full

package sim

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

var gate = flag.String("gate", "", "put back the old faults that match this regular expression, and search for each")

// TestGate is `make sim-gate`. It reports how soon the search finds each old fault.
func TestGate(t *testing.T) {
	if *gate == "" {
		return
	}
	for _, f := range filter(oldFaults, func(f oldFault) bool { return regexp.MustCompile(*gate).MatchString(f.name) }) {
		dir := t.TempDir()
		binary := filepath.Join(dir, "sim.test")
		if out, err := exec.Command("go", "test", "-c", "-tags=full", "-vet=off", "-o", binary, "-overlay", must(f.overlay(dir))).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", f.name, err, out)
		}
		out, _ := exec.Command(binary, "-test.run=^TestSearch$", "-until="+f.rules, "-shrink=0", "-with="+f.features, "-failures="+*failuresDir,
			fmt.Sprint("-duration=", *searchFor), fmt.Sprint("-seed=", *firstSeed)).CombinedOutput() // it fails if it finds the fault
		verdict := regexp.MustCompile(`(?m)^\w+, seed \d+: (` + f.rules + `) .*|^\d+ histories in \w+`).Find(out)
		fmt.Printf("%s: %.250s\n", f.name, verdict)
	}
}
