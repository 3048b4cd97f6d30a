package logtest

import (
	"fmt"
	"strings"
	"testing"
)

// failed is a test that fails, and keeps what it says.
type failed struct {
	testing.TB
	cleanup func()
	said    string
}

func (f *failed) Cleanup(fn func())               { f.cleanup = fn }
func (f *failed) Failed() bool                    { return true }
func (f *failed) Logf(format string, args ...any) { f.said += fmt.Sprintf(format, args...) }

func TestFailedTestShowsTheEndOfItsLog(t *testing.T) {
	t.Setenv("JETMESH_TEST_LOG", "")
	f := &failed{TB: t}
	w := Tail(f)
	for i := range 2000 {
		fmt.Fprintf(w, "line %d", i)
		fmt.Fprint(w, ", whole\n")
	}
	f.cleanup()
	if lines := strings.Split(strings.TrimSpace(f.said), "\n"); len(lines) != tailLines+1 || lines[1] != "line 1960, whole" || lines[tailLines] != "line 1999, whole" {
		t.Errorf("got %d lines, want a heading and the log's lines 1960 to 1999: %s", len(lines), f.said)
	}
}
