//go:build soak

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Without a C compiler in PATH, Go builds all dependencies anew.
func TestSoakMakePublishNeedsOnlyGoAndGit(t *testing.T) {
	dir, to := freshCopy(t), filepath.Join(t.TempDir(), "release")
	git(t, dir, "init", "--quiet")
	git(t, dir, "config", "user.name", "Ann")
	git(t, dir, "config", "user.email", "ann@example.com")
	git(t, dir, "add", "--all")
	git(t, dir, "commit", "--quiet", "--message", "first")
	cmd := exec.CommandContext(t.Context(), "make", "publish", "MODULE="+strangerModule, "VERSION="+strangerVersion, "TO="+to)
	cmd.Dir = dir
	// The invalid URL fails a test that needs Postgres, which is found without PATH.
	cmd.Env = append(cmd.Environ(), "PATH="+onlyGoAndGit(t), "JETMESH_TEST_DATABASE_URL=none")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("make publish: %v\n%s", err, out)
	}
	if tags := git(t, to, "tag", "--list"); tags != strangerVersion {
		t.Errorf("the target has the tags %q", tags)
	}
}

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
