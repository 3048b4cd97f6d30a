//go:build full && unix

package drill

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// shell is a process that appends a line to a file when it begins, and then does as it is told.
func shell(t *testing.T, then string) (p *process, begun func() int) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "begun")
	p = newProcess(dir, "test", "/bin/sh", []string{"-c", "echo begun >> " + file + "; " + then}, nil)
	t.Cleanup(func() { _ = p.stop(syscall.SIGKILL) })
	return p, func() int {
		text, _ := os.ReadFile(file)
		return strings.Count(string(text), "begun")
	}
}

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain for %s", what)
		}
	}
}

func TestProcessThatEndsByItselfIsStartedAgain(t *testing.T) {
	t.Parallel()
	p, begun := shell(t, `read line; echo "panic: boom" >&2; echo "goroutine 1 [running]:" >&2; exit 2`)
	if err := p.start(); err != nil {
		t.Fatal(err)
	}
	await(t, "the process", func() bool { return begun() == 1 })
	if err := p.sendLine("go"); err != nil {
		t.Fatal(err)
	}
	await(t, "the process to be back", func() bool { return begun() == 2 })
	if exits := p.unexpectedExits(); len(exits) != 1 || !exits[0].panic || !strings.Contains(exits[0].logTail, "boom") {
		t.Errorf("exits %+v, want one, by a panic", exits)
	}
}

func TestProcessThatWasKilledStaysDownUntilItIsStarted(t *testing.T) {
	t.Parallel()
	for name, signal := range map[string]syscall.Signal{"killed": syscall.SIGKILL, "terminated": syscall.SIGTERM} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, begun := shell(t, "read line")
			for n := 1; n <= 2; n++ {
				if err := p.start(); err != nil {
					t.Fatal(err)
				}
				await(t, "the process", func() bool { return begun() == n })
				if err := p.stop(signal); err != nil {
					t.Fatal(err)
				}
				if err := p.sendLine("anybody"); err != nil || p.current != nil {
					t.Errorf("it still runs (%v)", err)
				}
			}
			if exits := p.unexpectedExits(); len(exits) != 0 {
				t.Errorf("exits %+v that were asked for", exits)
			}
		})
	}
}
