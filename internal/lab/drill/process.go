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
	startAgainAfter = time.Second      // a process that ended by itself, as its supervisor would
	terminateWithin = 45 * time.Second // longer than any drain
)

// A process of the drill is started again whenever it ends by itself.
type process struct {
	name, exe string
	args, env []string
	logPath   string

	faults  sync.Mutex // one fault at a time
	mu      sync.Mutex
	current *life // nil while it is down
	up      bool  // it is meant to run
	exits   []exit
}

// A life is one process of the operating system.
type life struct {
	cmd   *exec.Cmd
	input io.WriteCloser
	asked bool          // the drill ended the process on purpose
	done  chan struct{} // closed when it has ended
}

// An exit is an unexpected end of a process.
type exit struct {
	at    time.Time
	how   string
	panic bool
	last  string // its last output
}

// lastLine is why it ended, if it could tell.
func (e exit) lastLine() string {
	said := strings.TrimSpace(e.last)
	return said[strings.LastIndexByte(said, '\n')+1:]
}

func newProcess(dir, name, exe string, args, env []string) *process {
	return &process{name: name, exe: exe, args: args, env: env, logPath: filepath.Join(dir, name+".log")}
}

// start lets it run from now on.
func (p *process) start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.up = true
	if p.current != nil {
		return nil
	}
	return p.spawn()
}

// spawn is start for a caller that holds mu.
func (p *process) spawn() error {
	log, err := os.OpenFile(p.logPath, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	l := &life{cmd: exec.Command(p.exe, p.args...), done: make(chan struct{})}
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

func (p *process) ended(l *life) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current == l {
		p.current = nil
	}
	close(l.done)
	if l.asked {
		return
	}
	last := tail(p.logPath)
	p.exits = append(p.exits, exit{
		at: time.Now(), how: l.cmd.ProcessState.String(), last: last,
		panic: l.cmd.ProcessState.ExitCode() == 2 && bytes.Contains([]byte(last), []byte("goroutine ")),
	})
	time.AfterFunc(startAgainAfter, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.up && p.current == nil {
			_ = p.spawn() // or the oracle finds what it did not do
		}
	})
}

// end takes it down by a signal and waits until it is gone. The error says that it had to be killed.
func (p *process) end(signal syscall.Signal) error {
	p.mu.Lock()
	p.up = false
	l := p.current
	if l != nil {
		l.asked = true
	}
	p.mu.Unlock()
	if l == nil {
		return nil
	}
	_ = l.cmd.Process.Signal(signal) // fails only if it has ended
	select {
	case <-l.done:
		return nil
	case <-time.After(terminateWithin):
	}
	_ = l.cmd.Process.Kill()
	<-l.done
	return fmt.Errorf("drill: %s did not end within %s of signal %v and was killed", p.name, terminateWithin, signal)
}

// signal reaches the process if it runs.
func (p *process) signal(signal syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current != nil {
		_ = p.current.cmd.Process.Signal(signal)
	}
}

// tell writes a line to its input, if it runs.
func (p *process) tell(line string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current == nil {
		return nil
	}
	_, err := io.WriteString(p.current.input, line+"\n")
	return err
}

// unasked returns the unexpected exits.
func (p *process) unasked() []exit {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.exits
}

// tail is the end of a file.
func tail(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	const most = 4096
	if info, err := f.Stat(); err == nil && info.Size() > most {
		_, _ = f.Seek(-most, io.SeekEnd)
	}
	text, _ := io.ReadAll(f)
	return string(text)
}
