//go:build !unix

package bench

import "os"

func runningPeakRSS(int) int64 { return 0 }

func exitedPeakRSS(*os.ProcessState) int64 { return 0 }
