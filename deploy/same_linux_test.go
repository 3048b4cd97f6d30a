//go:build full

package deploy_test

import (
	"bytes"
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
)

// The archive is built once more, by the same Go, from another clone in another folder.
func TestTheSameCommitGivesTheSameArchive(t *testing.T) {
	t.Parallel()
	first := artifact(t, ".tar.gz")
	info, err := buildinfo.ReadFile(binary(t))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	again := exec.CommandContext(t.Context(), "go", "-C", "../tools", "run", "./release", "-snapshot", "-version", info.Main.Version,
		"-only", "archive", "-platforms", runtime.GOOS+"/"+runtime.GOARCH, "-out", dir)
	again.Env = append(os.Environ(), "GOTOOLCHAIN="+info.GoVersion)
	if out, err := again.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want, err := os.ReadFile(first)
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(filepath.Join(dir, filepath.Base(first)))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("two builds differ: %d and %d bytes", len(want), len(got))
	}
}
