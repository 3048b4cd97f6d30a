//go:build unix

package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"jetmesh/internal/lab/overlay"
)

func main() {
	only := flag.String("run", "", "mutants whose element matches this regular expression; default all")
	each := flag.Duration("timeout", 20*time.Second, "after which a test counts as hanging; raised to five times what it takes with nothing removed")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := gate(ctx, *only, *each); err != nil {
		fmt.Fprintln(os.Stderr, "sagagate:", err)
		os.Exit(1)
	}
}

func gate(ctx context.Context, only string, each time.Duration) error {
	pattern, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "jetmesh-sagagate-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o711); err != nil { // Postgres may run as another user
		return err
	}
	chosen := slices.DeleteFunc(slices.Clone(mutants), func(m mutant) bool { return !pattern.MatchString(m.element) })
	if len(chosen) == 0 {
		return fmt.Errorf("-run %q matches no mutant", only)
	}
	t := testBinary{dir, map[string]time.Duration{}}
	if err := t.baseline(ctx, chosen, each); err != nil { // a test that always fails would seem to catch every mutant
		return fmt.Errorf("with nothing removed: %w", err)
	}
	bad := 0
	for _, m := range chosen {
		verdict, caught := m.try(ctx, t)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !caught {
			bad++
		}
		fmt.Printf("%-62s %s\n", m.element, verdict)
	}
	if bad > 0 {
		return fmt.Errorf("%d mutants were not caught", bad)
	}
	fmt.Printf("all %d mutants were caught\n", len(chosen))
	return nil
}

// A mutant is the package without one element of the protocol.
type mutant struct {
	element string
	test    string // the test that must fail
	edits   []edit
}

// An edit replaces old with new. The old text must occur exactly once in the file.
type edit struct{ file, old, new string }

// try builds the mutant and runs its test.
func (m mutant) try(ctx context.Context, t testBinary) (verdict string, caught bool) {
	overlay, err := m.overlay(t.dir)
	if err != nil {
		return "DOES NOT APPLY: " + err.Error(), false
	}
	if err := t.build(ctx, "-overlay", overlay); err != nil {
		return "DOES NOT APPLY: " + err.Error(), false
	}
	out, err := t.run(ctx, m.test, t.timeouts[m.test])
	switch {
	case err == nil:
		return "SURVIVED " + m.test, false
	case bytes.Contains(out, []byte("panic: test timed out")):
		return "caught: its test hangs", true
	}
	if failLine.Match(out) {
		return "caught" + invariants(out), true
	}
	return "caught, but by no test: " + lastLine(out), false
}

// invariants lists the broken invariants named in the output.
func invariants(out []byte) string {
	var found []string
	for _, hit := range regexp.MustCompile(`\binvariant ([a-z-]+): `).FindAllSubmatch(out, -1) {
		if name := string(hit[1]); !strings.Contains(strings.Join(found, " ")+" ", name+" ") {
			found = append(found, name)
		}
	}
	if len(found) == 0 {
		return ""
	}
	return " (" + strings.Join(found, ", ") + ")"
}

func lastLine(out []byte) string {
	lines := bytes.Split(bytes.TrimSpace(out), []byte("\n"))
	return string(lines[len(lines)-1])
}

// overlay writes the mutated files, and returns the file to pass to go test -overlay.
func (m mutant) overlay(dir string) (string, error) {
	var edits []overlay.Edit
	for _, e := range m.edits {
		edits = append(edits, overlay.Edit{File: filepath.Join("saga", e.file), Old: e.old, New: e.new})
	}
	return overlay.Write(dir, edits...)
}
