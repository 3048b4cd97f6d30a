//go:build full

package postgres

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestOneServerPerFolder(t *testing.T) {
	t.Parallel()
	s := start(t, Config{})
	startError(t, Config{Dir: s.cfg.Dir}, s.cfg.Dir, "is in use")

	_, output := helper(t, s.cfg.Dir)
	if got := output(); !strings.Contains(got, "is in use") {
		t.Errorf("a second process printed %q, want an error that the folder is in use", got)
	}
	query(t, s, "select 1")
}

func TestServerHasItsOwnProcessGroup(t *testing.T) {
	t.Parallel()
	s := start(t, Config{})
	group, err := syscall.Getpgid(s.Pid())
	if err != nil {
		t.Fatal(err)
	}
	if group != s.Pid() {
		t.Errorf("process group %d, want one of its own (%d)", group, s.Pid())
	}
}

// initdbBegun also holds when initdb has ended: a test that stands still can miss all of it, and then tries again.
func initdbBegun(dir string) bool { return exists(dir, "data.new/PG_VERSION") || exists(dir, "data") }

func TestInterruptedInitdb(t *testing.T) {
	t.Parallel()
	var dir string
	until(t, "initdb interrupted", func() bool {
		dir = tempDir(t)
		owner, _ := helper(t, dir)
		until(t, "initdb at work", func() bool { return initdbBegun(dir) })
		if err := owner.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = owner.Wait()
		if !exists(dir, "data") {
			return true
		}
		if err := start(t, Config{Dir: dir}).Stop(); err != nil { // waits for a server that the owner left
			t.Fatal(err)
		}
		return false
	})

	s := start(t, Config{Dir: dir})
	query(t, s, "select 1")
	if exists(dir, "data.new") {
		t.Error("the rest of the interrupted initdb is still there")
	}
}

func TestCanceledStart(t *testing.T) {
	t.Parallel()
	var dir string
	var err error
	until(t, "initdb canceled", func() bool {
		dir = tempDir(t)
		ctx, cancel := context.WithCancel(t.Context())
		failed := make(chan error)
		go func() {
			s, err := Start(ctx, Config{Dir: dir})
			if err == nil {
				err = s.Stop()
			}
			failed <- err
		}()
		until(t, "initdb at work", func() bool { return initdbBegun(dir) })
		cancel()
		err = <-failed
		return !exists(dir, "data")
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Start() = %v, want that it was canceled", err)
	}
	query(t, start(t, Config{Dir: dir}), "select 1")
}

func TestStartSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	s := start(t, Config{})
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	dir := s.cfg.Dir

	startError(t, Config{}, "Dir")
	startError(t, Config{Dir: dir, Port: 65536}, "65536")
	startError(t, Config{Dir: dir, Settings: map[string]string{"shared_preload_libraries": "nothing_like_it"}},
		"could not access file", "nothing_like_it", "postgres.log")

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	startError(t, Config{Dir: dir, Port: number(t, port)}, port, "taken")

	password := filepath.Join(dir, "password")
	if err := os.WriteFile(password, []byte("another"), 0o600); err != nil {
		t.Fatal(err)
	}
	startError(t, Config{Dir: dir}, password, "not the cluster's")
	if err := os.Remove(password); err != nil {
		t.Fatal(err)
	}
	startError(t, Config{Dir: dir}, password, "restore")

	if err := os.WriteFile(filepath.Join(dir, "data/PG_VERSION"), []byte("9\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	startError(t, Config{Dir: dir}, "made by PostgreSQL 9", "installed is PostgreSQL "+s.cluster.version)
}
