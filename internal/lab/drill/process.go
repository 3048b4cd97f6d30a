//go:build unix

package drill

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"jetmesh/internal/devserver/child"
)

const (
	restartDelay     = time.Second      // wait before restarting a process that exited by itself
	terminateTimeout = 45 * time.Second // longer than any drain
)

// A process is a supervised child process: it is restarted whenever it exits unexpectedly.
type process struct {
	name, exe string
	args, env []string
	logPath   string

	faults      sync.Mutex // one fault at a time
	mu          sync.Mutex
	current     *instance // nil while the process is down
	keepRunning bool      // restart the process if it exits
	exits       []exit
}

// An instance is one OS process, from its start to its exit.
type instance struct {
	cmd           *exec.Cmd
	input         io.WriteCloser
	stopRequested bool          // the drill stopped the process on purpose
	done          chan struct{} // closed when the process has exited
}

// An exit is an unexpected end of a process.
type exit struct {
	at      time.Time
	status  string
	panic   bool
	logTail string // the end of the process's log
}

// lastLine returns the last line of the process's log, which usually says why it exited.
func (e exit) lastLine() string {
	said := strings.TrimSpace(e.logTail)
	return said[strings.LastIndexByte(said, '\n')+1:]
}

func newProcess(dir, name, exe string, args, env []string) *process {
	return &process{name: name, exe: exe, args: args, env: env, logPath: filepath.Join(dir, name+".log")}
}

// start starts the process if it is down, and keeps it running.
func (p *process) start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keepRunning = true
	if p.current != nil {
		return nil
	}
	return p.spawn()
}

// spawn starts a new instance. The caller holds p.mu.
func (p *process) spawn() error {
	log, err := os.OpenFile(p.logPath, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	l := &instance{cmd: exec.Command(p.exe, p.args...), done: make(chan struct{})}
	l.cmd.Env = append(os.Environ(), p.env...)
	l.cmd.Stdout, l.cmd.Stderr = log, log
	l.cmd.SysProcAttr = child.Attributes(syscall.SIGKILL)
	if l.input, err = l.cmd.StdinPipe(); err != nil {
		return err
	}
	wait := func() {
		l.cmd.Wait()
		p.ended(l)
	}
	if err := child.Start(l.cmd, wait); err != nil {
		return fmt.Errorf("drill: start %s: %w", p.name, err)
	}
	p.current = l
	return nil
}

func (p *process) ended(l *instance) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current == l {
		p.current = nil
	}
	close(l.done)
	if l.stopRequested {
		return
	}
	last := tail(p.logPath)
	p.exits = append(p.exits, exit{
		at: time.Now(), status: l.cmd.ProcessState.String(), logTail: last,
		panic: l.cmd.ProcessState.ExitCode() == 2 && bytes.Contains([]byte(last), []byte("goroutine ")),
	})
	time.AfterFunc(restartDelay, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.keepRunning && p.current == nil {
			_ = p.spawn() // if this fails, the oracle reports the missing work
		}
	})
}

// stop sends the signal and waits for the process to exit. It returns an error if the process had to be killed.
func (p *process) stop(signal syscall.Signal) error {
	p.mu.Lock()
	p.keepRunning = false
	l := p.current
	if l != nil {
		l.stopRequested = true
	}
	p.mu.Unlock()
	if l == nil {
		return nil
	}
	_ = l.cmd.Process.Signal(signal) // fails only if the process has already exited
	select {
	case <-l.done:
		return nil
	case <-time.After(terminateTimeout):
	}
	_ = l.cmd.Process.Kill()
	<-l.done
	return fmt.Errorf("drill: %s did not end within %s of signal %v and was killed", p.name, terminateTimeout, signal)
}

// signal sends a signal to the process, if it is running.
func (p *process) signal(signal syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current != nil {
		_ = p.current.cmd.Process.Signal(signal)
	}
}

// sendLine writes a line to the process's stdin, if it is running.
func (p *process) sendLine(line string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current == nil {
		return nil
	}
	_, err := io.WriteString(p.current.input, line+"\n")
	return err
}

// unexpectedExits returns the exits that the drill did not cause.
func (p *process) unexpectedExits() []exit {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.exits
}

// tail returns the last 4 kB of a file.
func tail(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	const maxBytes = 4096
	if info, err := f.Stat(); err == nil && info.Size() > maxBytes {
		_, _ = f.Seek(-maxBytes, io.SeekEnd)
	}
	text, _ := io.ReadAll(f)
	return string(text)
}
