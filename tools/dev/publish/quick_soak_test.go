//go:build soak

package main

import (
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
	cmd.Env = append(cmd.Environ(), "PATH="+onlyGoAndGit(t))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("make publish: %v\n%s", err, out)
	}
	if tags := git(t, to, "tag", "--list"); tags != strangerVersion {
		t.Errorf("the target has the tags %q", tags)
	}
}
