package endpoints_test

import (
	"os"
	"testing"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/testkit/leaktest"
	"jetmesh/internal/testkit/pgtest"
)

func TestMain(m *testing.M) {
	runAsChild()
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}
