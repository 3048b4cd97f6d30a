package bench

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
)

// peakRSSOfRunning returns the peak RSS of a running process in bytes, or 0 if it has exited.
func peakRSSOfRunning(pid int) int64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0
	}
	for line := range bytes.Lines(status) {
		if rest, ok := bytes.CutPrefix(line, []byte("VmHWM:")); ok {
			kib, _ := strconv.ParseInt(string(bytes.TrimSuffix(bytes.TrimSpace(rest), []byte(" kB"))), 10, 64)
			return kib << 10
		}
	}
	return 0
}

// peakRSSOfExited returns 0, because on Linux getrusage includes the RSS that the child inherited at the fork.
func peakRSSOfExited(*os.ProcessState) int64 { return 0 }
