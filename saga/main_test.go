package saga_test

import (
	"os"
	"testing"

	"jetmesh/internal/testkit/leaktest"
	"jetmesh/internal/testkit/pgtest"
)

func TestMain(m *testing.M) {
	maybeChildMain()
	code := leaktest.Run(func() int { return pgtest.Run(m) })
	if code == 0 {
		report()
	}
	os.Exit(code)
}
