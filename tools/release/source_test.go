package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestUncommittedChangesAreRefusedOrIncluded(t *testing.T) {
	repo := t.TempDir()
	git := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "git", append([]string{"-c", "user.name=t", "-c", "user.email=t@localhost"}, args...)...)
		cmd.Dir = repo
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("git %q: %v\n%s", args, err, out)
		}
	}
	write := func(name string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(repo, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	git("init", "--quiet")
	write("committed")
	git("add", "--all")
	git("commit", "--quiet", "--message", "first")
	write("new")

	o := options{repo: repo, version: "v0.2.0"}
	if _, err := checkOut(t.Context(), o, filepath.Join(t.TempDir(), "src")); err == nil || !strings.Contains(err.Error(), "uncommitted") {
		t.Errorf("a release with uncommitted changes: %v", err)
	}
	o.snapshot = true
	var commits []string
	for range 2 {
		s, err := checkOut(t.Context(), o, filepath.Join(t.TempDir(), "src"))
		if err != nil {
			t.Fatal(err)
		}
		files, err := s.files(t.Context())
		if err != nil || len(files) != 2 || string(files["new"].data) != "new" {
			t.Errorf("got files %v, error %v; want two files, including the uncommitted one", files, err)
		}
		commits = append(commits, s.commit)
	}
	if commits[0] != commits[1] {
		t.Errorf("the same files are the commits %s and %s", commits[0], commits[1])
	}
	if out, err := output(t.Context(), repo, nil, "git", "status", "--porcelain"); err != nil || out != "?? new" {
		t.Errorf("the work tree was changed: %q, %v", out, err)
	}
}

func TestEveryWrongFlagIsNamed(t *testing.T) {
	_, err := parse([]string{"-version", "0.2", "-platforms", "linux", "-only", "exe"})
	for _, want := range []string{"-version", "-platforms", "-only"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s is missing in: %v", want, err)
		}
	}
	if _, err := parse([]string{"-version", "v0.2.0"}); err != nil {
		t.Error(err)
	}
}
