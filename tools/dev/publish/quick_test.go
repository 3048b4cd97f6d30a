package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// onlyGoAndGit makes a folder with these two programs, to be the whole PATH.
func onlyGoAndGit(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"go", "git"} {
		path, err := exec.LookPath(name)
		if err == nil {
			err = os.Symlink(path, filepath.Join(dir, name))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// freshCopy copies this checkout without its ignored files, such as the tools of make setup.
func freshCopy(t *testing.T) string {
	t.Helper()
	if testing.Short() {
		t.Skip("runs the short tests itself")
	}
	root, err := command(t.Context(), "", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		t.Skipf("a release can be made in a git checkout only: %v", err)
	}
	source, err := openSource(t.Context(), root, true)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, name := range source.files {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err == nil {
			write(t, dir, map[string]string{name: string(text)})
		} else if !os.IsNotExist(err) { // deleted and not committed
			t.Fatal(err)
		}
	}
	return dir
}

// The tests are built as usual, so that the build cache applies. TestSoakMakePublishNeedsOnlyGoAndGit runs make publish itself.
func TestQuickTestsNeedOnlyGoAndGit(t *testing.T) {
	t.Parallel()
	dir, path := freshCopy(t), onlyGoAndGit(t)
	binaries, err := filepath.Abs("../../../.cache/quick") // go links them again only if their code has changed
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range quickChecks {
		if !strings.HasPrefix(line, "go test ") {
			continue
		}
		// The invalid URL fails a test that needs Postgres, which is found without PATH.
		run := "env 'PATH=" + path + "' JETMESH_TEST_DATABASE_URL=none"
		cmd := exec.CommandContext(t.Context(), "go", append(strings.Fields(line)[1:], "-vet=off", "-ldflags=-s -w", "-o", binaries+"/", "-exec", run)...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", line, err, out)
		}
	}
}
