//go:build full

// Package deployments tests a mesh on clusters, leaf nodes, accounts and TLS, and while its servers or processes fail.
package deployments

import (
	"testing"

	"jetmesh/cmd/jetmesh/internal/cli"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/logtest"
)

func TestMain(m *testing.M) { clitest.Main(m, cli.Run) }

const (
	exitOK      = operate.ExitOK
	exitFailure = operate.ExitFailed
	exitUsage   = operate.ExitUsage
)

// Short names for the helpers that most tests use.
var (
	runCommand = clitest.RunCommand
	runHere    = clitest.RunHere
)

func must[T any](value T, err error) func(*testing.T) T { return clitest.Must(value, err) }

// output is what a process wrote so far.
type output = logtest.Log
