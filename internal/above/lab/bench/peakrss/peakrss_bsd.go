//go:build unix && !linux

package peakrss

import (
	"os"
	"runtime"
	"syscall"
)

// Running returns 0: these systems report the peak only after the process has exited.
func Running(int) int64 { return 0 }

// Exited returns the peak RSS of a process that has exited, in bytes.
func Exited(state *os.ProcessState) int64 {
	usage, ok := state.SysUsage().(*syscall.Rusage)
	if !ok {
		return 0
	}
	if runtime.GOOS == "darwin" || runtime.GOOS == "ios" {
		return int64(usage.Maxrss)
	}
	return int64(usage.Maxrss) << 10
}
