package outboxtest

import (
	"bytes"
	"io"
	"sync"
	"testing"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/obs/advice"
)

// An adviceWriter reports the log's advice to the test at once. Other lines are shown only if the test fails.
type adviceWriter struct {
	others io.Writer

	mu     sync.Mutex
	report func(format string, args ...any) // nil after the test, which an abandoned handler may outlast
}

func newAdviceWriter(tb testing.TB, fail bool) *adviceWriter {
	w := &adviceWriter{others: logtest.Tail(tb), report: tb.Logf}
	if fail {
		w.report = tb.Errorf
	}
	tb.Cleanup(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.report = nil
	})
	return w
}

func (w *adviceWriter) Write(entry []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.report == nil || !bytes.Contains(entry, []byte(`"`+advice.Field+`":`)) {
		return w.others.Write(entry)
	}
	w.report("outboxtest: advice: %s", bytes.TrimSpace(entry))
	return len(entry), nil
}
