package tooltest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gofrs/flock"

	"jetmesh/internal/lab/testkit/tier"
)

// scriptsVariable names the repository's folder of scripts. The Makefile sets it.
const scriptsVariable = "JETMESH_TEST_SCRIPTS"

// Install runs one of the repository's scripts, which installs a program if that is missing. It does nothing unless
// make runs the test.
func Install(tb testing.TB, script string, args ...string) {
	tb.Helper()
	tier.RequireFull(tb, script)
	dir := os.Getenv(scriptsVariable)
	if dir == "" {
		return
	}
	lock := flock.New(dir, flock.SetFlag(os.O_RDONLY)) // apt refuses to run twice at once
	if err := lock.Lock(); err != nil {
		tb.Fatal(err)
	}
	defer lock.Close()
	if out, err := exec.Command(filepath.Join(dir, script), args...).CombinedOutput(); err != nil {
		tb.Fatalf("scripts/%s: %v\n%s", script, err, out)
	}
}

// NeedPostgres skips a test that starts a Postgres of its own, if the tests have only the server in
// JETMESH_TEST_DATABASE_URL. find is postgres.FindBinaries, whose own tests import this package.
func NeedPostgres(tb testing.TB, find func() (string, error)) {
	tb.Helper()
	if _, err := find(); err != nil && os.Getenv("JETMESH_TEST_DATABASE_URL") != "" {
		tb.Skip("needs the programs of Postgres, which are not installed")
	}
}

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
// make runs it.
func Missing(tb testing.TB, what string, err error) {
	tb.Helper()
	tier.RequireFull(tb, what)
	const format = "needs %s, which `make setup` installs: %v"
	if os.Getenv(scriptsVariable) != "" {
		tb.Fatalf(format, what, err)
	}
	tb.Skipf(format, what, err)
}
