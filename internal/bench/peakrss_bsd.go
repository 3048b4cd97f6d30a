//go:build unix && !linux

package bench

import (
	"os"
	"runtime"
	"syscall"
)

// peakRSSOfRunning returns 0: these systems report the peak only after the process has exited.
func peakRSSOfRunning(int) int64 { return 0 }

// peakRSSOfExited returns the peak RSS of a process that has exited, in bytes.
func peakRSSOfExited(state *os.ProcessState) int64 {
	usage, ok := state.SysUsage().(*syscall.Rusage)
	if !ok {
		return 0
	}
	if runtime.GOOS == "darwin" || runtime.GOOS == "ios" {
		return int64(usage.Maxrss)
	}
	return int64(usage.Maxrss) << 10
}
