package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"jetmesh/internal/devserver/child"
)

// process is a child process. On Linux it gets SIGTERM when this process dies.
type process struct {
	cmd     *exec.Cmd
	done    chan struct{} // closed when the process has exited
	err     error         // result of Wait; valid after done is closed
	peakRSS atomic.Int64  // highest RSS so far, in bytes
	killed  atomic.Bool   // kill was called, so the exit is expected
	output  output
}

const (
	stopTimeout    = 30 * time.Second
	sampleInterval = 50 * time.Millisecond
)

// startProcess starts exe with env added to this process's environment and waits until a
// line of its output contains ready.
func startProcess(ctx context.Context, exe string, args, env []string, ready string) (*process, error) {
	p := &process{done: make(chan struct{}), output: output{ready: ready, isReady: make(chan struct{})}}
	p.cmd = exec.Command(exe, args...)
	p.cmd.Env = append(os.Environ(), env...)
	p.cmd.Stdout, p.cmd.Stderr = &p.output, &p.output
	p.cmd.SysProcAttr = child.Attributes(syscall.SIGTERM)
	if err := child.Start(p.cmd, p.wait); err != nil {
		return nil, err
	}
	select {
	case <-p.output.isReady:
		return p, nil
	case <-p.done:
		return nil, p.failure()
	case <-ctx.Done():
		return nil, errors.Join(context.Cause(ctx), p.stop())
	}
}

// wait samples the process's RSS until it exits, then records the exit error and closes done.
func (p *process) wait() {
	var sampling sync.WaitGroup
	ended := make(chan struct{})
	sampling.Go(func() { p.sample(ended) })
	p.err = p.cmd.Wait()
	close(ended)
	sampling.Wait()
	p.recordPeakRSS(peakRSSOfExited(p.cmd.ProcessState))
	close(p.done)
}

// sample records the peak RSS periodically, because Linux does not report it after the process has exited.
func (p *process) sample(ended <-chan struct{}) {
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
			p.recordPeakRSS(peakRSSOfRunning(p.cmd.Process.Pid))
		}
	}
}

func (p *process) recordPeakRSS(bytes int64) {
	for old := p.peakRSS.Load(); bytes > old && !p.peakRSS.CompareAndSwap(old, bytes); old = p.peakRSS.Load() {
	}
}

// stop sends SIGTERM and waits for the process to exit. It returns an error if the process failed or had to be killed.
func (p *process) stop() error {
	p.recordPeakRSS(peakRSSOfRunning(p.cmd.Process.Pid))
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		_ = p.cmd.Process.Kill() // this system has no SIGTERM
	}
	select {
	case <-p.done:
	case <-time.After(stopTimeout):
		_ = p.cmd.Process.Kill() // fails only if the process has already exited
		<-p.done
		return fmt.Errorf("killed, because it did not end within %s", stopTimeout)
	}
	if p.err != nil && !p.killed.Load() {
		return p.failure()
	}
	return nil
}

// kill sends SIGKILL, to simulate a crash.
func (p *process) kill() {
	p.recordPeakRSS(peakRSSOfRunning(p.cmd.Process.Pid))
	p.killed.Store(true)
	_ = p.cmd.Process.Kill() // fails only if the process has already exited
}

// failure reports the process's exit and last output.
func (p *process) failure() error {
	how := "exit status 0"
	if p.err != nil {
		how = p.err.Error()
	}
	return fmt.Errorf("%s: %s", how, p.output.tail())
}

// output keeps the last 4 kB that a process wrote, and watches for its ready message.
type output struct {
	ready   string
	isReady chan struct{} // closed when the ready message appears

	mu       sync.Mutex
	sawReady bool
	recent   []byte
}

func (o *output) Write(b []byte) (int, error) {
	const maxBytes = 4096
	o.mu.Lock()
	defer o.mu.Unlock()
	o.recent = append(o.recent, b...)
	if !o.sawReady && strings.Contains(string(o.recent), o.ready) {
		o.sawReady = true
		close(o.isReady)
	}
	o.recent = o.recent[max(0, len(o.recent)-maxBytes):]
	return len(b), nil
}

func (o *output) tail() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return strings.TrimSpace(string(o.recent))
}

// warnings returns the last three warnings or errors in the output. They may explain an unusual result.
func (o *output) warnings() []string {
	var found []string
	for line := range strings.Lines(o.tail()) {
		var entry struct{ Level string }
		if json.Unmarshal([]byte(line), &entry) == nil && (entry.Level == "warn" || entry.Level == "error") {
			found = append(found, strings.TrimSpace(line))
		}
	}
	const maxLines = 3
	return found[max(0, len(found)-maxLines):]
}
