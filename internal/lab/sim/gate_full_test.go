//go:build full

package sim

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
)

// TestGate is `make sim-gate`. Each old fault must make its history violate a rule, so no excuse can hide one.
func TestGate(t *testing.T) {
	if *gate == "" {
		return
	}
	faults := filter(oldFaults, func(f oldFault) bool { return regexp.MustCompile(*gate).MatchString(f.name) })
	if len(faults) == 0 {
		t.Fatalf("no old fault matches %q", *gate)
	}
	if os.Getenv(faultVariable) == "" {
		runWithOldFaults(t)
		return
	}
	var caught atomic.Int64
	playEach(t, faults, func(p *player, f oldFault) {
		v, err := p.catch(f)
		if err != nil {
			t.Errorf("%s: %v", f.name, err)
			return
		}
		caught.Add(1)
		fmt.Printf("%-58s %s %s\n", f.name, v.Rule, v.Subject)
	})
	fmt.Printf("caught %d of %d old faults\n", caught.Load(), len(faults))
}

// runWithOldFaults runs the gate again, in a build that has the faults.
func runWithOldFaults(t *testing.T) {
	fmt.Println("Building the simulator with the old faults.")
	dir := t.TempDir()
	binary := filepath.Join(dir, "sim.test")
	build := exec.Command("go", "test", "-c", "-tags=full", "-vet=off", "-ldflags=-s -w", "-o", binary, "-overlay", must(overlayOldFaults(dir)))
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	run := exec.Command(binary, "-test.run=^TestGate$", "-gate="+*gate, fmt.Sprint("-pin=", *pin), "-failures="+*failuresDir)
	run.Env = append(os.Environ(), faultVariable+"=none")
	run.Stdout = os.Stdout
	run.Stderr = os.Stderr
	if err := run.Run(); err != nil {
		t.Error(err)
	}
}

// catch returns a violation that a fault causes in its history.
func (p *player) catch(f oldFault) (Violation, error) {
	h := readHistory(f.file())
	if r := p.play(h); len(r.Violations) > 0 {
		return Violation{}, fmt.Errorf("its history fails without it: %s\nsaved with its log as %s", r.Violations, r.save(f.history))
	}
	faulty := *p
	faulty.env = []string{faultVariable + "=" + f.history, "PGOPTIONS=-c sim.fault=" + f.history}
	runs, needed := 3, 1
	if *pin {
		runs, needed = 5, 5
	}
	var missed recording
	failures := 0
	for range runs {
		r := faulty.play(h)
		i := slices.IndexFunc(r.Violations, func(v Violation) bool { return v.Rule != died && v.Rule != tooSlow }) // those say nothing about the rules
		if i < 0 {
			missed = r
			continue
		}
		failures++
		if failures == needed {
			return r.Violations[i], nil
		}
	}
	return Violation{}, fmt.Errorf("its history has failed in %d of %d runs\nsaved with its log as %s", failures, runs, missed.save(f.history))
}
