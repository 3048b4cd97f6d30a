package logtest

import (
	"bytes"
	"io"
	"os"
	"sync"
	"testing"
)

// tailLines is how many lines of a log a failed test shows.
const tailLines = 40

// Tail returns a writer for the logs of a test's components and processes. Its last lines are shown if the test fails.
// If JETMESH_TEST_LOG is set, everything goes straight to stderr.
func Tail(tb testing.TB) io.Writer {
	if Verbose() {
		return os.Stderr
	}
	w := new(tail)
	tb.Cleanup(func() {
		if tb.Failed() {
			w.show(tb)
		}
	})
	return w
}

// Verbose reports whether JETMESH_TEST_LOG asks for all logs.
func Verbose() bool { return os.Getenv("JETMESH_TEST_LOG") != "" }

type tail struct {
	mu      sync.Mutex
	lines   [][]byte // the last one may be incomplete
	dropped int      // number of earlier lines that were dropped
}

func (w *tail) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for line := range bytes.Lines(p) {
		if n := len(w.lines); n > 0 && !bytes.HasSuffix(w.lines[n-1], []byte("\n")) {
			w.lines[n-1] = append(w.lines[n-1], line...)
			continue
		}
		w.lines = append(w.lines, bytes.Clone(line))
		if len(w.lines) > tailLines {
			w.lines = w.lines[1:]
			w.dropped++
		}
	}
	return len(p), nil
}

func (w *tail) show(tb testing.TB) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.lines) > 0 {
		tb.Logf("it logged, after %d more lines:\n%s", w.dropped, bytes.Join(w.lines, nil))
	}
}
