package backup_test

import (
	"os"
	"testing"

	"jetmesh/internal/above/testkit/leaktest"
	"jetmesh/internal/above/testkit/pgtest"
	"jetmesh/internal/devserver/natsd"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}
