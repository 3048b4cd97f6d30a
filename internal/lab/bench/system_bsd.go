//go:build unix && !linux

package bench

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"time"
)

// livePeak is known only when the process has ended.
func livePeak(int) int64 { return 0 }

// endedPeak is the largest resident size that a process had, in bytes.
func endedPeak(state *os.ProcessState) int64 {
	usage, ok := state.SysUsage().(*syscall.Rusage)
	if !ok {
		return 0
	}
	if runtime.GOOS == "darwin" || runtime.GOOS == "ios" {
		return int64(usage.Maxrss)
	}
	return int64(usage.Maxrss) << 10
}

func processorTime(int) (time.Duration, error) {
	return 0, errors.New("this system does not report the CPU time of a running process: use Linux")
}

func ownProcessorTime() time.Duration { return 0 }
