//go:build !unix

package child

import "syscall"

// Attributes are none here.
func Attributes(syscall.Signal) *syscall.SysProcAttr { return nil }
