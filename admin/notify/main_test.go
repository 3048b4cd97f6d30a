package notify_test

import (
	"os"
	"testing"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tier"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	tier.MaybeChildMain()
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}
