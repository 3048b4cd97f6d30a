package cli

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
)

// Exit codes, which scripts depend on. Commands that call the admin API have more: see the root command's help.
const (
	exitOK      = operate.ExitOK
	exitFailure = operate.ExitFailed
	exitUsage   = operate.ExitUsage
)

// printError prints err to stderr and returns the exit code. With -o json, commands that call the admin API print the
// error in the API's JSON format.
func printError(cmd *cobra.Command, args []string, stderr io.Writer, err error) int {
	usage := settings.IsUsageError(err)
	code := exitFailure
	if coder := (interface{ ExitCode() int })(nil); usage {
		code = exitUsage
	} else if errors.As(err, &coder) {
		code = coder.ExitCode()
	}
	switch {
	case asksForJSON(cmd, args):
		remote.PrintProblem(stderr, operate.AsProblem(err, usage))
	case usage:
		fmt.Fprintf(stderr, "jetmesh: %v\nRun `%s --help` for usage.\n", err, cmd.CommandPath())
	default:
		fmt.Fprintf(stderr, "jetmesh: %v\n", err)
	}
	return code
}

// asksForJSON reports whether -o json was given. It also scans the raw arguments, because cobra stops parsing at an
// invalid flag.
func asksForJSON(cmd *cobra.Command, args []string) bool {
	if cmd == nil || cmd.Flag(settings.AdminURLFlag) == nil {
		return false
	}
	for i, arg := range args {
		switch arg {
		case "-ojson", "-o=json", "--output=json":
			return true
		case "-o", "--output":
			return i+1 < len(args) && args[i+1] == "json"
		}
	}
	return cmd.Flag("output").Value.String() == "json"
}
