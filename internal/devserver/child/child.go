package child

import (
	"os/exec"
	"runtime"
)

// Start starts cmd and, if that succeeds, calls wait in a new goroutine. wait must block until cmd exits.
//
// The goroutine keeps its OS thread until wait returns. The kernel sends the death signal of [Attributes] when the
// thread that started the child ends, and Go may otherwise end that thread at any time.
func Start(cmd *exec.Cmd, wait func()) error {
	started := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			wait()
		}
	}()
	return <-started
}
