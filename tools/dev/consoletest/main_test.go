//go:build full

package consoletest

import (
	"os"
	"testing"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/testkit/leaktest"
	"jetmesh/internal/testkit/pgtest"
)

// consoleDir holds the console's source and its npm packages.
const consoleDir = "../../../admin/console"

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Watch(func() int {
		defer browser.close()
		return pgtest.Run(m)
	}))
}
