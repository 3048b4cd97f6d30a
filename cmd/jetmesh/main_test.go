//go:build full

package main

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

// output is what a process wrote so far.
type output = logtest.Log
