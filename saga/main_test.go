package saga_test

import (
	"os"
	"testing"

	"jetmesh/internal/above/testkit/leaktest"
	"jetmesh/internal/above/testkit/pgtest"
)

func TestMain(m *testing.M) {
	maybeChildMain()
	code := leaktest.Run(func() int { return pgtest.Run(m) })
	if code == 0 {
		report()
	}
	os.Exit(code)
}
