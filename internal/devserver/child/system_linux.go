package child

import "syscall"

// Attributes puts the child in its own process group, so that the terminal's Ctrl-C does not reach it, and sends it the
// signal death when this process dies. Only SIGKILL is reliable: a stopped child does not handle other signals.
func Attributes(death syscall.Signal) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: death}
}
