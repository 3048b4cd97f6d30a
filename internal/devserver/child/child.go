// Package child starts processes that, on Linux, do not outlive the one that started them.
package child

import (
	"os/exec"
	"runtime"
)

// Start starts cmd, whose [Attributes] may ask for a death signal, and returns the error of that. If there is none it
// calls wait, which is to wait for cmd's end, on a thread that lives as long: the kernel sends the signal when the
// parent's thread ends, and Go ends threads as it likes.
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
