package bus

import (
	"os"
	"testing"

	"jetmesh/internal/above/testkit/leaktest"
	"jetmesh/internal/devserver/natsd"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(m.Run))
}
