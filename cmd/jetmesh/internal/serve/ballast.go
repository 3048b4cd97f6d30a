package serve

import (
	"os"
	"runtime/debug"
)

// ballast allocates memory that is never touched: it is not resident, but raises the garbage collector's target. A
// relay's heap is only a few megabytes, so collections would otherwise take a fifth of its time. GOGC or GOMEMLIMIT, if
// set, take precedence.
func ballast() [][]byte {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" || debug.SetMemoryLimit(-1) < 128<<20 { // ballast counts against the memory limit
		return nil
	}
	// Allocate in small pieces: if any page of an allocation was used before, Go zeroes all of it, which makes it
	// resident.
	pieces := make([][]byte, 20)
	for i := range pieces {
		pieces[i] = make([]byte, 1<<20)
	}
	return pieces
}
