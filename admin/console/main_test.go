package console_test

import (
	"os"
	"testing"

	"jetmesh/internal/leaktest"
	"jetmesh/internal/natsd"
	"jetmesh/internal/pgtest"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Watch(func() int {
		defer browser.close()
		return pgtest.Run(m)
	}))
}
