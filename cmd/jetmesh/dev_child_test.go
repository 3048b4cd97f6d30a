//go:build full

package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/testkit/meshtest"
)

// A devChild is `jetmesh dev` as a process of its own, killed when the test ends.
type devChild struct {
	t              *testing.T
	cmd            *exec.Cmd
	stdout, stderr output
	ended          chan struct{}

	databaseURL, natsURL, operatorURL string // as it printed them; valid once it is ready
}

// launchDev starts it with nothing of this process's settings, but env.
func launchDev(t *testing.T, env []string, args ...string) *devChild {
	t.Helper()
	c := &devChild{t: t, cmd: exec.Command(program(t), append([]string{"dev"}, args...)...), ended: make(chan struct{})}
	c.cmd.Env = append(cleanEnv(), "XDG_STATE_HOME="+t.TempDir()) // so that the commands of other tests do not find it
	c.cmd.Env = append(c.cmd.Env, env...)
	c.cmd.Stdout, c.cmd.Stderr = &c.stdout, &c.stderr
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = c.cmd.Wait() // its exit code is asked for later
		close(c.ended)
	}()
	t.Cleanup(c.kill)
	return c
}

// cleanEnv is this process's environment without settings. TestMain has given it a state folder of its own.
func cleanEnv() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "JETMESH_") || strings.HasPrefix(v, "DATABASE_URL=")
	})
}

// startDev launches it and waits until it is ready.
func startDev(t *testing.T, env []string, args ...string) *devChild {
	t.Helper()
	c := launchDev(t, env, args...)
	meshtest.Await(t, "jetmesh dev to be ready or to end", func() bool {
		return strings.Contains(c.stdout.String(), "State is in ") || c.hasEnded()
	})
	text := c.stdout.String()
	if c.hasEnded() || !strings.Contains(text, "jetmesh dev: ready\n") {
		t.Fatalf("not ready: %s%s", text, c.stderr.String())
	}
	c.databaseURL = exported(text, "JETMESH_DATABASE_URL")
	c.natsURL = exported(text, "JETMESH_NATS_URL")
	if _, operators, ok := strings.Cut(text, "To operate,"); ok {
		c.operatorURL = exported(operators, "JETMESH_NATS_URL")
	}
	return c
}

// exported finds what a user would paste into another terminal.
func exported(text, variable string) string {
	if m := regexp.MustCompile(`(?m)^  export ` + variable + `='([^']*)'$`).FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}

func (c *devChild) kill() {
	_ = c.cmd.Process.Kill() // fails only if it has ended
	<-c.ended
}

func (c *devChild) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

// wait expects the end, with that exit code.
func (c *devChild) wait(code int) {
	c.t.Helper()
	select {
	case <-c.ended:
	case <-time.After(meshtest.Patience):
		c.t.Fatalf("it did not end: %s%s", c.stdout.String(), c.stderr.String())
	}
	if got := c.cmd.ProcessState.ExitCode(); got != code {
		c.t.Fatalf("exit code %d, want %d: %s%s", got, code, c.stdout.String(), c.stderr.String())
	}
}

// interrupt is Ctrl-C.
func (c *devChild) interrupt() {
	c.t.Helper()
	if err := c.cmd.Process.Signal(os.Interrupt); err != nil {
		c.t.Fatal(err)
	}
	c.wait(exitOK)
}

// ask runs a query that returns one number.
func (c *devChild) ask(query string) (n int64) {
	c.t.Helper()
	conn, err := pgx.Connect(c.t.Context(), c.databaseURL)
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close(context.Background())
	if err := conn.QueryRow(c.t.Context(), query).Scan(&n); err != nil {
		c.t.Fatal(err)
	}
	return n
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

// preparedDir is a dataDir in which Postgres was made already, which takes it a second of the processor's time.
func preparedDir(t *testing.T) string {
	t.Helper()
	dir := dataDir(t)
	if os.Geteuid() == 0 { // Postgres runs as another user, who must pass through the folder
		if err := os.Chmod(dir, 0o711); err != nil {
			t.Fatal(err)
		}
	}
	if err := postgres.Prepare(t.Context(), filepath.Join(dir, "postgres")); err != nil {
		t.Fatal(err)
	}
	return dir
}
