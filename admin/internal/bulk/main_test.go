package bulk

import (
	"os"
	"testing"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}
