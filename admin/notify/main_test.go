package notify_test

import (
	"os"
	"testing"

	"jetmesh/internal/leaktest"
	"jetmesh/internal/natsd"
	"jetmesh/internal/pgtest"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	maybeAdminMain()
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}
