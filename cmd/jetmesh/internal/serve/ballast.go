package serve

import (
	"os"
	"runtime/debug"
)

// Ballast is untouched memory: it is not resident, but raises the garbage collector's target. A relay's heap is only a few
// megabytes, so collections would otherwise take a fifth of its time. GOGC or GOMEMLIMIT, if set, take precedence.
func Ballast() [][]byte {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" || debug.SetMemoryLimit(-1) < 128<<20 { // it counts against the limit
		return nil
	}
	// In pieces: Go clears a whole allocation, which makes it resident, if any of its pages was used before.
	pieces := make([][]byte, 20)
	for i := range pieces {
		pieces[i] = make([]byte, 1<<20)
	}
	return pieces
}
