package child

import "syscall"

// Attributes are a process group of its own, out of reach of the terminal's Ctrl-C, and the signal that the child gets
// when this process dies, which only SIGKILL makes sure of: a stopped child misses the others.
func Attributes(death syscall.Signal) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: death}
}
