//go:build full

package tooltest

import (
	"os"
	"path/filepath"
	"testing"

	"jetmesh/internal/lab/testkit/fataltest"
)

func TestMissingProgramSkipsUnlessSkipsAreForbidden(t *testing.T) {
	absent := filepath.Join(t.TempDir(), "absent")
	t.Setenv(scriptsVariable, "")
	t.Run("skips", func(t *testing.T) {
		Need(t, "a program", absent)
		t.Error("the test went on without its program; want a skip")
	})

	t.Setenv(scriptsVariable, t.TempDir())
	strict := &fataltest.T{TB: t}
	strict.Fails("needs a program, which `make setup` installs", func() { Need(strict, "a program", absent) })
	strict.Fails("exit status", func() { Need(strict, "a working program", "go", "no-such-command") })
	Need(t, "Go", "go", "version")
}

func TestInstallRunsItsScriptOnlyUnderMake(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "tool.sh"), []byte("#!/bin/sh\necho install $1 by hand\nexit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv(scriptsVariable, "")
	Install(t, "tool.sh", "php")

	t.Setenv(scriptsVariable, dir)
	strict := &fataltest.T{TB: t}
	strict.Fails("install php by hand", func() { Install(strict, "tool.sh", "php") })
}
