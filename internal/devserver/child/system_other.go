//go:build !unix

package child

import "syscall"

// Attributes returns nil: this system has neither process groups nor a parent-death signal.
func Attributes(syscall.Signal) *syscall.SysProcAttr { return nil }
