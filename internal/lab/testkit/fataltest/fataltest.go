package fataltest

import (
	"fmt"
	"strings"
	"testing"
)

// T wraps a test and forwards all calls to it, except that it catches a Fatalf inside [T.Fails].
type T struct {
	testing.TB
	catching bool
}

type fatal string

// Fatalf implements [testing.TB].
func (t *T) Fatalf(format string, args ...any) {
	t.Helper()
	if t.catching {
		panic(fatal(fmt.Sprintf(format, args...)))
	}
	t.TB.Fatalf(format, args...)
}

// Fails calls do, and fails the test unless do calls Fatalf with a message that contains want.
func (t *T) Fails(want string, do func()) {
	t.Helper()
	t.catching = true
	defer func() {
		t.catching = false
		got := recover()
		if message, ok := got.(fatal); !ok || !strings.Contains(string(message), want) {
			t.Errorf("want a failure with %q, got %v", want, got)
		}
	}()
	do()
}
