//go:build !unix

package peakrss

import "os"

// Running returns 0 on this system.
func Running(int) int64 { return 0 }

// Exited returns 0 on this system.
func Exited(*os.ProcessState) int64 { return 0 }
