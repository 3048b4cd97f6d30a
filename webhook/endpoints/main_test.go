package endpoints_test

import (
	"os"
	"testing"

	"jetmesh/internal/leaktest"
	"jetmesh/internal/natsd"
	"jetmesh/internal/pgtest"
)

func TestMain(m *testing.M) {
	runAsChild()
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}
