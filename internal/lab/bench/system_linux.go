package bench

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// runningPeakRSS returns the peak RSS of a running process in bytes, or 0 if it has exited.
func runningPeakRSS(pid int) int64 {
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

// exitedPeakRSS returns 0, because on Linux getrusage includes the RSS that the child inherited at the fork.
func exitedPeakRSS(*os.ProcessState) int64 { return 0 }

// processorTime returns the CPU time of a running process and its children.
func processorTime(pid int) (time.Duration, error) {
	const tick = time.Second / 100 // the unit of times in /proc, on every architecture that Go supports
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return 0, err
	}
	ticks, found := 0, false
	for _, name := range stats {
		text, err := os.ReadFile(name)
		if err != nil {
			continue // the process has exited
		}
		_, rest, _ := strings.Cut(string(text), ") ") // skip the command name, which may contain spaces
		fields := strings.Fields(rest)
		own := filepath.Base(filepath.Dir(name)) == strconv.Itoa(pid)
		if len(fields) < 15 || !own && fields[1] != strconv.Itoa(pid) {
			continue
		}
		used := fields[11:13]
		if own {
			used, found = fields[11:15], true // include children that have exited
		}
		for _, field := range used {
			n, _ := strconv.Atoi(field)
			ticks += n
		}
	}
	if !found {
		return 0, fmt.Errorf("read the processor's time of process %d: there is none in /proc", pid)
	}
	return time.Duration(ticks) * tick, nil
}

// ownProcessorTime returns the CPU time of this process without its children.
func ownProcessorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
