package readers

import (
	"os"
	"testing"

	"jetmesh/internal/above/testkit/leaktest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(m.Run)) }
