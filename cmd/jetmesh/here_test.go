package main

import (
	"bytes"
	"context"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
)

// runHere runs a command line in this process. Its environment holds only what the test has given to setVariable.
func runHere(ctx context.Context, t *testing.T, args []string, stdout, stderr io.Writer) int {
	return run(ctx, args, variablesOf(t), stdout, stderr)
}

// runCommand is like runHere, and returns the output.
func runCommand(t *testing.T, args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = runHere(t.Context(), t, args, &out, &errs)
	return code, out.String(), errs.String()
}

// variables holds each running test's variables, by the test's name.
var variables = struct {
	sync.Mutex
	of map[string][]string
}{of: map[string][]string{}}

// setVariable is like t.Setenv for the commands of a test and its subtests, which may run in parallel.
func setVariable(t *testing.T, name, value string) {
	variables.Lock()
	defer variables.Unlock()
	own := slices.DeleteFunc(variables.of[t.Name()], func(v string) bool { return strings.HasPrefix(v, name+"=") })
	variables.of[t.Name()] = append(own, name+"="+value)
	t.Cleanup(func() {
		variables.Lock()
		defer variables.Unlock()
		delete(variables.of, t.Name())
	})
}

// variablesOf returns the variables of a test, after those of its parents.
func variablesOf(t *testing.T) (environ []string) {
	variables.Lock()
	defer variables.Unlock()
	for name := t.Name(); name != "."; name = path.Dir(name) {
		environ = slices.Concat(variables.of[name], environ)
	}
	return environ
}

// variable returns the value that the test has given to a variable.
func variable(t *testing.T, name string) string {
	t.Helper()
	for _, v := range slices.Backward(variablesOf(t)) {
		if value, ok := strings.CutPrefix(v, name+"="); ok {
			return value
		}
	}
	t.Fatalf("the test has not set %s", name)
	return ""
}
