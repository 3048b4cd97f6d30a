//go:build unix

package natsd

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// Pause freezes the child with SIGSTOP: its connections stay open, but it does not respond. Kill, Stop and Restart work
// on a paused child.
func (c *Child) Pause() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.proc.Load()
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return fmt.Errorf("natsd: pause child: %w", err)
	}
	for !isStopped(p.cmd.Process.Pid) {
		select {
		case <-p.done:
			return errors.New("natsd: pause child: it ended")
		case <-time.After(time.Millisecond):
		}
	}
	return nil
}

// Resume continues a paused child.
func (c *Child) Resume() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := resume(c.proc.Load().cmd.Process); err != nil {
		return fmt.Errorf("natsd: resume child: %w", err)
	}
	return nil
}

// LameDuck puts the child into lame duck mode, and waits for it to exit. The server hands over its leaderships, and
// closes its clients' connections after lame_duck_grace_period.
func (c *Child) LameDuck() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.proc.Load().stopBy(syscall.SIGUSR2)
}

func lameDuckSignals() <-chan os.Signal {
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, syscall.SIGUSR2)
	return asked
}

func resume(p *os.Process) error { return p.Signal(syscall.SIGCONT) }
