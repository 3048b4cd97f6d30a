//go:build unix

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"time"
)

// tests are those of package saga, as a program.
type tests struct {
	dir      string                   // for the program, and for what it leaves when it is killed
	timeouts map[string]time.Duration // by test
}

var failed = regexp.MustCompile(`(?m)^--- FAIL: `)

// baseline runs the mutants' tests against the unchanged package, and derives their timeouts, so that a slow machine catches no mutant.
func (t tests) baseline(ctx context.Context, chosen []mutant, least time.Duration) error {
	if err := t.build(ctx); err != nil {
		return err
	}
	for _, m := range chosen {
		if t.timeouts[m.test] > 0 {
			continue
		}
		began := time.Now()
		if out, err := t.run(ctx, m.test, 10*time.Minute); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		t.timeouts[m.test] = max(least, 5*time.Since(began))
	}
	return nil
}

func (t tests) program() string { return filepath.Join(t.dir, "saga.test") }

func (t tests) build(ctx context.Context, flags ...string) error {
	// Building is most of the gate's time, so it leaves out optimization and symbols.
	args := append([]string{"test", "-c", "-vet", "off", "-gcflags", "-N -l -dwarf=false", "-ldflags", "-s -w", "-o", t.program()}, flags...)
	if out, err := exec.CommandContext(ctx, "go", append(args, "./saga")...).CombinedOutput(); err != nil {
		return fmt.Errorf("it does not compile: %s", bytes.TrimSpace(out))
	}
	return nil
}

// run runs one test, and then kills the processes that it has left.
func (t tests) run(ctx context.Context, test string, timeout time.Duration) (output []byte, err error) {
	cmd := exec.CommandContext(ctx, t.program(), "-test.v", "-test.run", "^"+test+"$", "-test.timeout", timeout.String(), "-rapid.nofailfile")
	cmd.Dir, cmd.Env = "saga", append(os.Environ(), "TMPDIR="+t.dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = 10 * time.Second // a process that stands still may hold the output
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out := new(bytes.Buffer)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	err = cmd.Wait()
	_ = cmd.Cancel() // fails if no process is left
	return out.Bytes(), err
}
