package postgres

import (
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"

	"jetmesh/internal/devserver/child"
)

// process is one run of the server or of pgbouncer.
type process struct {
	cmd           *exec.Cmd
	done          chan struct{} // closed when the process has exited
	err           error         // the result of cmd.Wait; valid once done is closed
	stopRequested atomic.Bool   // Stop, Kill or Restart was called
	log           logFile
}

func spawn(cmd *exec.Cmd, log logFile) (*process, error) {
	p := &process{cmd: cmd, done: make(chan struct{}), log: log}
	wait := func() {
		p.err = cmd.Wait()
		close(p.done)
	}
	if err := child.Start(cmd, wait); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) signal(sig syscall.Signal) { _ = p.cmd.Process.Signal(sig) } // an error means the process has exited

// failure reports the postmaster's exit and last log lines.
func (p *process) failure() error {
	how := "exit status 0"
	if p.err != nil {
		how = p.err.Error()
	}
	return fmt.Errorf("the server ended (%s); the end of %s:\n%s", how, p.log.path, p.log.tail())
}

// logFile is the part of the log file that one run has written.
type logFile struct {
	path   string
	offset int64
}

const maxLogBytes = 16 << 20 // bytes; a larger log is rotated at the next start

func openLog(path string) (*os.File, logFile, error) {
	if info, err := os.Stat(path); err == nil && info.Size() > maxLogBytes {
		if err := os.Rename(path, path+".1"); err != nil {
			return nil, logFile{}, err
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return nil, logFile{}, err
	}
	info, err := f.Stat()
	if err != nil {
		f.Close()
		return nil, logFile{}, err
	}
	return f, logFile{path: path, offset: info.Size()}, nil
}

// tail returns the last lines that the server wrote since this start.
func (l logFile) tail() string {
	text, err := os.ReadFile(l.path)
	if err != nil {
		return err.Error()
	}
	return tail(string(text[min(l.offset, int64(len(text))):]))
}
