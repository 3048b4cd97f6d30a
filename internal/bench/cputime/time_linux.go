package cputime

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Of returns the CPU time of a running process and its children.
func Of(pid int) (time.Duration, error) {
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
			// Include children that have exited.
			used = fields[11:15]
			found = true
		}
		for _, field := range used {
			n, _ := strconv.Atoi(field)
			ticks += n
		}
	}
	if !found {
		return 0, fmt.Errorf("read the CPU time of process %d: there is none in /proc", pid)
	}
	return time.Duration(ticks) * tick, nil
}

// Own returns the CPU time of this process without its children.
func Own() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
