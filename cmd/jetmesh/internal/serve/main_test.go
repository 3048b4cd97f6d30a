package serve

import (
	"os"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Watch(m.Run)) }
