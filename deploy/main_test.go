//go:build full

// Package deploy_test starts what a release consists of, as far as a machine without Docker and systemd can.
// `make release-test` builds one for it, `make dist-test` takes that in dist/; otherwise the tests that need one are skipped.
package deploy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Watch(func() int { return pgtest.Run(m) })) }

// artifact is this machine's file of the release with an extension.
func artifact(t *testing.T, extension string) string {
	t.Helper()
	dir := os.Getenv("JETMESH_TEST_DIST")
	if dir == "" {
		t.Skip("needs a release: make release-test")
	}
	pattern := "jetmesh_*" + runtime.GOOS + "_" + runtime.GOARCH + extension
	if extension == ".deb" {
		pattern = "jetmesh_*" + runtime.GOARCH + extension
	}
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s: %q, %v", pattern, found, err)
	}
	return found[0]
}

// binary is that of the archive.
func binary(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	command(t, "tar", "-xzf", artifact(t, ".tar.gz"), "-C", dir, "--strip-components=1", "--wildcards", "*/bin/jetmesh")
	return filepath.Join(dir, "bin", "jetmesh")
}

// command runs a program and returns what it printed.
func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}
