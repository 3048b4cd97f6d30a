package consoletest

import (
	"os"
	"testing"

	"jetmesh/internal/above/testkit/leaktest"
	"jetmesh/internal/above/testkit/pgtest"
	"jetmesh/internal/devserver/natsd"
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
