//go:build full

package consoletest

import (
	"os"
	"testing"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
)

// consoleDir holds the console's source and its npm packages.
const consoleDir = "../../../internal/console"

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Watch(func() int {
		defer browser.close()
		return pgtest.Run(m)
	}))
}
