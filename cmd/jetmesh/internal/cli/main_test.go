package cli

import (
	"testing"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/logtest"
)

func TestMain(m *testing.M) { clitest.Main(m, Run) }

// Short names for the helpers that most tests use.
var (
	runCommand  = clitest.RunCommand
	runHere     = clitest.RunHere
	setVariable = clitest.SetVariable
)

func must[T any](value T, err error) func(*testing.T) T { return clitest.Must(value, err) }

// output is what a process wrote so far.
type output = logtest.Log
