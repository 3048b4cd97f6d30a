//go:build full

package tooltest

import (
	"path/filepath"
	"testing"

	"jetmesh/internal/testkit/fataltest"
)

func TestMissingProgramSkipsUnlessSkipsAreForbidden(t *testing.T) {
	absent := filepath.Join(t.TempDir(), "absent")
	t.Setenv(noSkipVariable, "")
	t.Run("skips", func(t *testing.T) {
		Need(t, "a program", absent)
		t.Error("the test went on without its program; want a skip")
	})

	t.Setenv(noSkipVariable, "1")
	strict := &fataltest.T{TB: t}
	strict.Fails("needs a program, which `make setup` installs", func() { Need(strict, "a program", absent) })
	strict.Fails("exit status", func() { Need(strict, "a working program", "go", "no-such-command") })
	Need(t, "Go", "go", "version")
}
