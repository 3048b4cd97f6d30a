package bench

import (
	"os"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func TestMain(m *testing.M) {
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}
