package tooltest

import (
	"os"
	"os/exec"
	"testing"

	"jetmesh/internal/testkit/tier"
)

const noSkipVariable = "JETMESH_TEST_NO_SKIP"

// Need calls [Missing] unless the command succeeds. Finding the program in PATH would not be enough: macOS and version
// managers put stubs there.
func Need(tb testing.TB, what string, command ...string) {
	tb.Helper()
	tier.RequireFull(tb, what)
	if err := exec.CommandContext(tb.Context(), command[0], command[1:]...).Run(); err != nil {
		Missing(tb, what, err)
	}
}

// Missing ends a test that needs something which `make setup` installs. It skips the test, or fails it if
// JETMESH_TEST_NO_SKIP is set.
func Missing(tb testing.TB, what string, err error) {
	tb.Helper()
	tier.RequireFull(tb, what)
	const format = "needs %s, which `make setup` installs: %v"
	if os.Getenv(noSkipVariable) != "" {
		tb.Fatalf(format, what, err)
	}
	tb.Skipf(format, what, err)
}
