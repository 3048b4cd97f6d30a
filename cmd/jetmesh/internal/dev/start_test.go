package dev

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/tooltest"
)

func TestDevTakesAnotherPortWhenItsOwnIsTaken(t *testing.T) {
	tooltest.NeedPostgres(t, postgres.FindBinaries)
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := l.Addr().(*net.TCPAddr).Port
	d := &dev{dataDir: dataDir(t), log: zerolog.Nop()}
	if err := d.openData(t.Context()); err != nil {
		t.Fatal(err)
	}
	note := filepath.Join(d.dataDir, "postgres.port")
	if err := os.WriteFile(note, []byte(strconv.Itoa(taken)), 0o600); err != nil {
		t.Fatal(err)
	}
	defer func() {
		for _, stop := range d.stops {
			if err := stop(); err != nil {
				t.Error(err)
			}
		}
	}()
	if err := d.startPostgres(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := d.postgres.Port(); got == taken || got != readPort(note) {
		t.Errorf("port %d, noted %d, taken is %d", got, readPort(note), taken)
	}
}

func TestStateDirIsTheUsersOwn(t *testing.T) {
	t.Setenv("HOME", "/home/ada")
	for _, test := range []struct {
		root      bool
		xdg, want string
	}{
		{true, "/home/ada/state", "/var/lib/jetmesh"},
		{false, "/home/ada/state", "/home/ada/state/jetmesh"},
		{false, "relative", "/home/ada/.local/state/jetmesh"},
		{false, "", "/home/ada/.local/state/jetmesh"},
	} {
		t.Setenv("XDG_STATE_HOME", test.xdg)
		if got, err := stateDir(test.root); got != test.want || err != nil {
			t.Errorf("stateDir(%t) with XDG_STATE_HOME=%s is %s, %v", test.root, test.xdg, got, err)
		}
	}
}

// dataDir is a folder that the user of Postgres may enter, unlike testing's own.
func dataDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "jetmesh-dev-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // a Postgres whose dev was killed may still write there while it ends
		meshtest.Await(t, "the folder to be removed", func() bool { return os.RemoveAll(dir) == nil })
	})
	return dir
}

func TestMain(m *testing.M) { os.Exit(leaktest.Run(m.Run)) }
