package clitest

import (
	"context"
	"io"
	"os"
	"strings"
	"sync"
	"testing"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tier"
)

// programs is the folder of the programs that tests build; Main removes it.
var programs = sync.OnceValues(func() (string, error) { return os.MkdirTemp("", "jetmesh-programs-") })

// A Command executes a command line, and returns its exit code.
type Command func(ctx context.Context, args, environ []string, stdout, stderr io.Writer) int

var run Command

// Main runs a package's tests, and exits. root is the root command, which this package may not import.
func Main(m *testing.M, root Command) {
	run = root
	natsd.MaybeChildMain()
	tier.MaybeChildMain()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "OTEL_") {
			os.Unsetenv(name) // the tests' spans must not reach the user's collector
		}
	}
	dir, err := programs()
	if err == nil {
		err = os.Setenv("XDG_STATE_HOME", dir) // child processes must not find the user's own jetmesh dev
	}
	if err != nil {
		panic(err)
	}
	code := leaktest.Run(func() int { return pgtest.Run(m) })
	_ = os.RemoveAll(dir)
	os.Exit(code)
}
