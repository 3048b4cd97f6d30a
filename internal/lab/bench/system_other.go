//go:build !unix

package bench

import (
	"errors"
	"os"
	"time"
)

func runningPeakRSS(int) int64 { return 0 }

func exitedPeakRSS(*os.ProcessState) int64 { return 0 }

func processorTime(int) (time.Duration, error) {
	return 0, errors.New("this system does not report the CPU time of a running process: use Linux")
}

func ownProcessorTime() time.Duration { return 0 }
