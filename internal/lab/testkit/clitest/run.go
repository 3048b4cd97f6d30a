package clitest

import (
	"bytes"
	"context"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
)

// RunHere runs a command line in this process. Its environment holds only what the test has given to SetVariable.
func RunHere(ctx context.Context, t *testing.T, args []string, stdout, stderr io.Writer) int {
	return run(ctx, args, VariablesOf(t), stdout, stderr)
}

// RunCommand is like RunHere, and returns the output.
func RunCommand(t *testing.T, args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = RunHere(t.Context(), t, args, &out, &errs)
	return code, out.String(), errs.String()
}

// variables holds each running test's variables, by the test's name.
var variables = struct {
	sync.Mutex
	of map[string][]string
}{of: map[string][]string{}}

// SetVariable is like t.Setenv for the commands of a test and its subtests, which may run in parallel.
func SetVariable(t *testing.T, name, value string) {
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

// VariablesOf returns the variables of a test, after those of its parents.
func VariablesOf(t *testing.T) (environ []string) {
	variables.Lock()
	defer variables.Unlock()
	for name := t.Name(); name != "."; name = path.Dir(name) {
		environ = slices.Concat(variables.of[name], environ)
	}
	return environ
}

// Variable returns the value that the test has given to a variable.
func Variable(t *testing.T, name string) string {
	t.Helper()
	for _, v := range slices.Backward(VariablesOf(t)) {
		if value, ok := strings.CutPrefix(v, name+"="); ok {
			return value
		}
	}
	t.Fatalf("the test has not set %s", name)
	return ""
}

// DoctorWithRelay runs doctor, again while it finds the lease expired: a relay that stood still for some seconds takes it anew.
func DoctorWithRelay(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	meshtest.Await(t, "doctor to find the relay's lease held", func() bool {
		code, stdout, stderr = RunCommand(t, append([]string{"doctor", "--timeout", "1m"}, args...)...)
		return !strings.Contains(stdout, "no active relay")
	})
	return code, stdout, stderr
}

// ExpectCopy runs `jetmesh topology copy`, and expects an exit code and words in its output.
func ExpectCopy(t *testing.T, code int, want, from, to string, args ...string) {
	t.Helper()
	got, out, errs := RunCommand(t, append([]string{"topology", "copy", "--nats-url", from, "--to-nats-url", to}, args...)...)
	if got != code || !strings.Contains(strings.Join(strings.Fields(out+errs), " "), want) {
		t.Fatalf("exit code %d, want %d and %q:\n%s%s", got, code, want, out, errs)
	}
}

// CopyRights are the subjects that `jetmesh topology copy` asks the operator to allow.
const CopyRights = `"$JS.SNAPSHOT.>", "$JS.API.STREAM.SNAPSHOT.*", "$JS.API.STREAM.RESTORE.*"`
