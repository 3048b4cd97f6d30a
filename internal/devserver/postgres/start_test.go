package postgres

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"jetmesh/internal/lab/testkit/tooltest"
)

func TestFolderThatTheServersUserMayNotEnter(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root runs the server as another user")
	}
	tooltest.NeedPostgres(t, FindBinaries)
	closed := t.TempDir()
	if err := os.Chmod(closed, 0o700); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(closed, "deeper", "still")
	_, err := Start(t.Context(), Config{Dir: dir})
	// testing's own folders are closed too, and the first one counts.
	if err == nil || !strings.Contains(err.Error(), "may not enter /") || !strings.Contains(err.Error(), "chmod o+x") {
		t.Fatalf("Start() = %v, want the folder and the fix", err)
	}
	_, rest, _ := strings.Cut(err.Error(), "may not enter ")
	folder, _, _ := strings.Cut(rest, " ")
	if !strings.HasPrefix(dir, folder) {
		t.Errorf("the error names %q, want a folder on the way to %q", folder, dir)
	}
	info, err := os.Stat(folder)
	if err != nil || info.Mode()&1 != 0 {
		t.Errorf("the error names %q (stat: %v), want a folder that other users may not enter", folder, err)
	}
}

// `make dev` stops if the script finds no Postgres, and the command stops if FindBinaries finds none.
func TestMakeAndTheCommandLookInTheSameFolders(t *testing.T) {
	script, err := os.ReadFile("../../../scripts/postgres.sh")
	if err != nil {
		t.Fatal(err)
	}
	inScript := regexp.MustCompile(`/\S+/bin\b`).FindAllString(string(script), -1)
	slices.Sort(inScript)
	if diff := cmp.Diff(slices.Sorted(slices.Values(installDirs)), inScript); diff != "" {
		t.Errorf("folders (-installDirs +script):\n%s", diff)
	}
}

func TestBinaries(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir()) // on macOS it lies behind a link
	if err != nil {
		t.Fatal(err)
	}
	bin := func(name string, programs ...string) string {
		dir := filepath.Join(root, name, "bin")
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for _, program := range programs {
			if err := os.WriteFile(filepath.Join(dir, program), nil, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		return dir
	}
	nine := bin("9.6", "initdb", "postgres")
	twelve := bin("12", "initdb", "postgres")
	bin("17", "postgres") // a client's package is no server
	onPath := bin("path", "initdb", "postgres")
	patterns := []string{filepath.Join(root, "[0-9]*", "bin")}

	t.Setenv("PATH", t.TempDir())
	if diff := cmp.Diff([]string{twelve, nine}, installedBinDirs(patterns)); diff != "" {
		t.Errorf("without PATH (-want +got):\n%s", diff)
	}
	links := t.TempDir()
	for _, program := range []string{"initdb", "postgres"} {
		if err := os.Symlink(filepath.Join(onPath, program), filepath.Join(links, program)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", links)
	if diff := cmp.Diff([]string{onPath, twelve, nine}, installedBinDirs(patterns)); diff != "" {
		t.Errorf("with links on PATH (-want +got):\n%s", diff)
	}

	t.Setenv("PATH", t.TempDir())
	defer func(before []string) { installDirs = before }(installDirs)
	installDirs = nil
	if _, err := FindBinaries(); !errors.Is(err, ErrNoBinaries) {
		t.Errorf("FindBinaries() = %v, want ErrNoBinaries", err)
	}
	if _, err := Start(t.Context(), Config{Dir: t.TempDir()}); !errors.Is(err, ErrNoBinaries) {
		t.Errorf("Start() = %v, want ErrNoBinaries", err)
	}
}
