package natsd

import (
	"context"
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

// A Child is a NATS server in a separate process, so that it can be killed or paused. Its methods may be called
// concurrently.
type Child struct {
	exe       string
	args, env []string
	mu        sync.Mutex // serializes start, Stop, Kill, Pause, Resume and Restart
	proc      atomic.Pointer[childProcess]
}

type childProcess struct {
	cmd    *exec.Cmd
	done   chan struct{} // closed when the process has exited
	err    error         // the result of cmd.Wait; valid once done is closed
	out    readyLine
	stderr tailBuffer
}

const stopTimeout = 30 * time.Second

// StartChild starts exe with args, adding env to this process's environment, and waits for the ready line that RunChild
// prints. On Linux the child is killed when this process dies. Canceling ctx aborts the start, but has no effect
// afterwards. To keep the URL stable across Restart, pass a port in args.
func StartChild(ctx context.Context, exe string, args, env []string) (*Child, error) {
	c := &Child{exe: exe, args: args, env: env}
	if err := c.start(ctx); err != nil {
		return nil, fmt.Errorf("natsd: start child: %w", err)
	}
	return c, nil
}

// StartSelf calls StartChild with the running executable, which must call MaybeChildMain first. A test binary does that
// in TestMain.
func StartSelf(ctx context.Context, args ...string) (*Child, error) {
	if os.Getenv(ChildVariable) != "" {
		return nil, errors.New("natsd: start child: this process is already a child: does TestMain begin with natsd.MaybeChildMain()?")
	}
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return StartChild(ctx, exe, args, []string{ChildVariable + "=1"})
}

func (c *Child) start(ctx context.Context) error {
	p := &childProcess{done: make(chan struct{}), out: readyLine{ready: make(chan string, 1)}}
	p.cmd = exec.Command(c.exe, c.args...)
	p.cmd.Env = append(os.Environ(), c.env...)
	p.cmd.Stdout = &p.out
	p.cmd.Stderr = &p.stderr
	p.cmd.SysProcAttr = child.Attributes(syscall.SIGKILL)
	wait := func() {
		p.err = p.cmd.Wait()
		close(p.done)
	}
	if err := child.Start(p.cmd, wait); err != nil {
		return err
	}
	select {
	case p.out.url = <-p.out.ready:
		c.proc.Store(p)
		return nil
	case <-p.done:
		return fmt.Errorf("it ended (%v): %s", p.err, p.stderr.text())
	case <-ctx.Done():
		p.kill()
		return fmt.Errorf("%w before it was ready: %s", ctx.Err(), p.stderr.text())
	}
}

// URL returns the address that the child reported.
func (c *Child) URL() string { return c.proc.Load().out.url }

// Pid returns the child's process id.
func (c *Child) Pid() int { return c.proc.Load().cmd.Process.Pid }

// Done returns a channel that is closed when the child exits for any reason. After Restart, Done returns a new channel.
func (c *Child) Done() <-chan struct{} { return c.proc.Load().done }

// Kill sends SIGKILL and waits for the child to exit. It does nothing if the child has already exited.
func (c *Child) Kill() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.proc.Load().kill()
}

// Stop sends SIGTERM, resumes the child if it is paused, and waits for it to exit. It returns an error if the child
// failed while stopping, or was killed after 30 seconds. It does nothing if the child has already exited.
func (c *Child) Stop() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.proc.Load().stop()
}

// Restart stops the child if it is running, and starts it again with the same arguments and environment. After an error
// the child is not running.
func (c *Child) Restart(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.proc.Load().stop()
	if err == nil {
		err = c.start(ctx)
	}
	if err != nil {
		return fmt.Errorf("natsd: restart child: %w", err)
	}
	return nil
}

func (p *childProcess) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *childProcess) kill() {
	_ = p.cmd.Process.Kill() // fails only if the process has already exited
	<-p.done
}

func (p *childProcess) stop() error { return p.stopBy(syscall.SIGTERM) }

func (p *childProcess) stopBy(signal os.Signal) error {
	if p.ended() {
		return nil
	}
	_ = p.cmd.Process.Signal(signal)
	_ = resume(p.cmd.Process)
	select {
	case <-p.done:
		if p.err != nil {
			return fmt.Errorf("natsd: stop child: %w: %s", p.err, p.stderr.text())
		}
		return nil
	case <-time.After(stopTimeout):
		p.kill()
		return errors.New("natsd: stop child: killed, because it did not end within " + stopTimeout.String())
	}
}

// readyLine is a writer that finds the ready line in the child's output and discards the rest.
type readyLine struct {
	url     string
	ready   chan string // receives the server's URL, once
	partial string      // the unfinished last line
	found   bool
}

func (r *readyLine) Write(b []byte) (int, error) {
	r.partial += string(b)
	for {
		line, rest, whole := strings.Cut(r.partial, "\n")
		if !whole {
			return len(b), nil
		}
		r.partial = rest
		if url, ok := strings.CutPrefix(line, readyPrefix); ok && !r.found {
			r.found = true
			r.ready <- url
		}
	}
}

// tailBuffer keeps the last 4 KiB of the child's stderr.
type tailBuffer struct {
	mu  sync.Mutex
	buf []byte
}

func (l *tailBuffer) Write(b []byte) (int, error) {
	const maxBytes = 4096
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buf = append(l.buf, b...)
	l.buf = l.buf[max(0, len(l.buf)-maxBytes):]
	return len(b), nil
}

func (l *tailBuffer) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.TrimSpace(string(l.buf))
}
