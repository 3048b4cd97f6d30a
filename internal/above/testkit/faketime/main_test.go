package faketime

import (
	"os"
	"testing"

	"jetmesh/internal/above/testkit/leaktest"
	"jetmesh/internal/above/testkit/pgtest"
)

func TestMain(m *testing.M) {
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}
