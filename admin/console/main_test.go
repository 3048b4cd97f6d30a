package console_test

import (
	"os"
	"testing"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/testkit/leaktest"
	"jetmesh/internal/testkit/pgtest"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Watch(func() int {
		defer browser.close()
		return pgtest.Run(m)
	}))
}
