//go:build full

package readers

import (
	"os"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(m.Run)) }
