//go:build unix && !linux

package child

import "syscall"

// Attributes puts the child in its own process group, so that the terminal's Ctrl-C does not reach it. This system has
// no parent-death signal.
func Attributes(syscall.Signal) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
