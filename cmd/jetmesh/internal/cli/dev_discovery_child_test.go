//go:build full

package cli

import (
	"os"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/testkit/tier"
)

// defaultAdminVariable makes the test binary act as jetmesh, with this URL in place of the default of --admin-url.
// Whatever listens on port 8080 of this machine does not belong to the tests.
const defaultAdminVariable = "JETMESH_TEST_DEFAULT_ADMIN_URL"

func init() { tier.RegisterChildMain(maybeTypedMain) }

func maybeTypedMain() {
	url := os.Getenv(defaultAdminVariable)
	if url == "" {
		return
	}
	root := newRoot(os.Environ())
	overview, _, err := root.Find([]string{"overview"})
	if err == nil {
		err = overview.Flag(settings.AdminURLFlag).Value.Set(url) // all commands share the value
	}
	if err != nil {
		panic(err)
	}
	if cmd, err := root.ExecuteC(); err != nil {
		os.Exit(printError(cmd, os.Args[1:], os.Stderr, err))
	}
	os.Exit(exitOK)
}
