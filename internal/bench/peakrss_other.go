//go:build !unix

package bench

import "os"

// peakRSSOfRunning returns 0 on this system.
func peakRSSOfRunning(int) int64 { return 0 }

// peakRSSOfExited returns 0 on this system.
func peakRSSOfExited(*os.ProcessState) int64 { return 0 }
