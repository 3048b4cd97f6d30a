package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// An event is a line of `go test -json`; see `go doc test2json`.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// topLevel returns the event's test without its subtests, or "" if the event is about the package.
func (e event) topLevel() string {
	name, _, _ := strings.Cut(e.Test, "/")
	return name
}

// A report reads the output of `go test -json`.
type report struct {
	out     io.Writer
	repeat  string
	verbose bool

	partial []byte             // the last line, until it is complete
	running map[string][]event // by package

	packages, passed, failed int
	skipped                  []string // each with its reason
	repeats                  []string // a command for each failed package
	ended                    []event  // of packages and top-level tests, for their times
}

func newReport(out io.Writer, repeat string) *report {
	return &report{out: out, repeat: repeat, running: map[string][]event{}}
}

// Write implements [io.Writer].
func (r *report) Write(p []byte) (int, error) {
	r.partial = append(r.partial, p...)
	complete := bytes.LastIndexByte(r.partial, '\n') + 1
	for line := range bytes.Lines(r.partial[:complete]) {
		r.read(line)
	}
	r.partial = r.partial[complete:]
	return len(p), nil
}

func (r *report) read(line []byte) {
	var e event
	if json.Unmarshal(line, &e) != nil {
		e = event{Output: string(line)}
	}
	if e.Package == "" || r.verbose { // the compiler's errors have no package
		fmt.Fprint(r.out, e.Output)
	}
	ends := e.Action == "pass" || e.Action == "fail"
	if ends && e.Test == e.topLevel() {
		r.ended = append(r.ended, e)
	}
	if ends && e.Test == "" {
		r.endPackage(e.Package, e.Action == "fail")
	} else if !strings.HasPrefix(e.Output, "=== ") {
		r.running[e.Package] = append(r.running[e.Package], e)
	}
}

func (r *report) endPackage(name string, failed bool) {
	events := r.running[name]
	delete(r.running, name)
	r.packages++
	unpassed := r.count(events)
	ended := map[string]bool{} // go test files the last words of a process under the test that has just passed
	for _, e := range events {
		shown := e.Test == "" && strings.HasPrefix(e.Output, "ok ")
		if failed {
			shown = e.Test == "" || unpassed[e.topLevel()] || len(unpassed) == 0 || ended[e.Test]
		}
		if strings.HasPrefix(e.Output, "--- PASS") || strings.HasPrefix(e.Output, "--- SKIP") {
			ended[e.Test] = true
		}
		if shown && !r.verbose {
			fmt.Fprint(r.out, e.Output)
		}
	}
	if !failed {
		return
	}
	r.failed += max(len(unpassed), 1)
	command := r.repeat + " PKG=" + name
	if len(unpassed) > 0 && len(unpassed) <= maxNamed {
		command += " RUN='" + strings.Join(slices.Sorted(maps.Keys(unpassed)), "|") + "'"
	}
	r.repeats = append(r.repeats, command)
}

// maxNamed is the number of failed tests above which their whole package is repeated.
const maxNamed = 10

// count counts a package's tests. It returns those that have failed, or that a panic or a timeout has cut off.
func (r *report) count(events []event) (unpassed map[string]bool) {
	unpassed = map[string]bool{}
	lastWords := map[string]string{}
	for _, e := range events {
		switch text := strings.TrimSpace(e.Output); {
		case e.Test == "":
		case e.Action == "output" && !strings.HasPrefix(text, "--- "):
			lastWords[e.Test] = text
		case e.Action == "skip":
			r.skipped = append(r.skipped, fmt.Sprintf("%s %s\n        %s", e.Package, e.Test, lastWords[e.Test]))
			delete(unpassed, e.Test)
		case e.Test != e.topLevel():
		case e.Action == "run":
			unpassed[e.Test] = true
		case e.Action == "pass":
			r.passed++
			delete(unpassed, e.Test)
		}
	}
	for _, e := range events {
		if e.Action == "fail" { // with -count, a later run may have passed
			unpassed[e.topLevel()] = true
		}
	}
	return unpassed
}

func (r *report) summarize(took time.Duration) {
	for _, test := range r.skipped {
		fmt.Fprintln(r.out, "skipped", test)
	}
	for _, command := range r.repeats {
		fmt.Fprintln(r.out, "To repeat:", command) // scripts/check.sh collects these lines
	}
	fmt.Fprintf(r.out, "Tests: %d passed, %d failed, %d skipped. Packages: %d. Time: %s.\n", r.passed, r.failed, len(r.skipped), r.packages, took.Round(time.Second))
}

// times lists the seconds of each package and each test, the slowest first.
func (r *report) times() []byte {
	slices.SortStableFunc(r.ended, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	var list []byte
	for _, e := range r.ended {
		list = fmt.Appendf(list, "%7.2f %s\n", e.Elapsed, strings.TrimSpace(e.Package+" "+e.Test))
	}
	return list
}
