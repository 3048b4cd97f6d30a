//go:build unix && !linux

package child

import "syscall"

// Attributes are a process group of its own, out of reach of the terminal's Ctrl-C. There is no death signal here.
func Attributes(syscall.Signal) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
