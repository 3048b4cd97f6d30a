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

// A testBinary is the compiled test program of package saga.
type testBinary struct {
	dir      string                   // holds the program and its temporary files
	timeouts map[string]time.Duration // by test
}

var failLine = regexp.MustCompile(`(?m)^--- FAIL: `)

// baseline runs the mutants' tests on the unchanged package, and derives a timeout for each. Without that, a slow
// machine's timeouts would count as caught mutants.
func (t testBinary) baseline(ctx context.Context, chosen []mutant, minTimeout time.Duration) error {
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
		t.timeouts[m.test] = max(minTimeout, 5*time.Since(began))
	}
	return nil
}

func (t testBinary) program() string { return filepath.Join(t.dir, "saga.test") }

func (t testBinary) build(ctx context.Context, flags ...string) error {
	// Building is most of the gate's time, so it leaves out optimization and symbols.
	args := append([]string{"test", "-c", "-tags", "full", "-vet", "off", "-gcflags", "-N -l -dwarf=false", "-ldflags", "-s -w", "-o", t.program()}, flags...)
	if out, err := exec.CommandContext(ctx, "go", append(args, "./saga")...).CombinedOutput(); err != nil {
		return fmt.Errorf("it does not compile: %s", bytes.TrimSpace(out))
	}
	return nil
}

// run runs one test, and then kills any processes that the test left running.
func (t testBinary) run(ctx context.Context, test string, timeout time.Duration) (output []byte, err error) {
	cmd := exec.CommandContext(ctx, t.program(), "-test.v", "-test.run", "^"+test+"$", "-test.timeout", timeout.String(), "-rapid.nofailfile")
	cmd.Dir = "saga"
	cmd.Env = append(os.Environ(), "TMPDIR="+t.dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = 10 * time.Second // a stopped child process may keep the output pipe open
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
