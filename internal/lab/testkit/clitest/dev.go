//go:build full

package clitest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/tooltest"
)

// A Dev is `jetmesh dev` as a process of its own, killed when the test ends.
type Dev struct {
	t              *testing.T
	Cmd            *exec.Cmd
	Stdout, Stderr logtest.Log
	ended          chan struct{}

	DatabaseURL, NATSURL, OperatorURL string // as it printed them; valid once it is ready
}

// LaunchDev starts it with nothing of this process's settings, but env.
func LaunchDev(t *testing.T, env []string, args ...string) *Dev {
	t.Helper()
	c := &Dev{t: t, Cmd: exec.Command(Program(t), append([]string{"dev"}, args...)...), ended: make(chan struct{})}
	c.Cmd.Env = append(CleanEnv(), "XDG_STATE_HOME="+t.TempDir()) // so that the commands of other tests do not find it
	c.Cmd.Env = append(c.Cmd.Env, env...)
	c.Cmd.Stdout, c.Cmd.Stderr = &c.Stdout, &c.Stderr
	if err := c.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = c.Cmd.Wait() // its exit code is asked for later
		close(c.ended)
	}()
	t.Cleanup(c.Kill)
	return c
}

// StartDev launches it and waits until it is ready.
func StartDev(t *testing.T, env []string, args ...string) *Dev {
	t.Helper()
	c := LaunchDev(t, env, args...)
	meshtest.Await(t, "jetmesh dev to be ready or to end", func() bool {
		return strings.Contains(c.Stdout.String(), "State is in ") || c.HasEnded()
	})
	text := c.Stdout.String()
	if c.HasEnded() || !strings.Contains(text, "jetmesh dev: ready\n") {
		t.Fatalf("not ready: %s%s", text, c.Stderr.String())
	}
	c.DatabaseURL = Exported(text, "JETMESH_DATABASE_URL")
	c.NATSURL = Exported(text, "JETMESH_NATS_URL")
	if _, operators, ok := strings.Cut(text, "To operate,"); ok {
		c.OperatorURL = Exported(operators, "JETMESH_NATS_URL")
	}
	return c
}

func (c *Dev) Kill() {
	_ = c.Cmd.Process.Kill() // fails only if it has ended
	<-c.ended
}

func (c *Dev) HasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

// Wait expects the end, with that exit code.
func (c *Dev) Wait(code int) {
	c.t.Helper()
	select {
	case <-c.ended:
	case <-time.After(meshtest.Patience):
		c.t.Fatalf("it did not end: %s%s", c.Stdout.String(), c.Stderr.String())
	}
	if got := c.Cmd.ProcessState.ExitCode(); got != code {
		c.t.Fatalf("exit code %d, want %d: %s%s", got, code, c.Stdout.String(), c.Stderr.String())
	}
}

// Interrupt is Ctrl-C.
func (c *Dev) Interrupt() {
	c.t.Helper()
	if err := c.Cmd.Process.Signal(os.Interrupt); err != nil {
		c.t.Fatal(err)
	}
	c.Wait(0)
}

// Ask runs a query that returns one number.
func (c *Dev) Ask(query string) (n int64) {
	c.t.Helper()
	conn, err := pgx.Connect(c.t.Context(), c.DatabaseURL)
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close(context.Background())
	if err := conn.QueryRow(c.t.Context(), query).Scan(&n); err != nil {
		c.t.Fatal(err)
	}
	return n
}

// Exported finds what a user would paste into another terminal.
func Exported(text, variable string) string {
	if m := regexp.MustCompile(`(?m)^  export ` + variable + `='([^']*)'$`).FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}

// DataDir is a folder that the user of Postgres may enter, unlike testing's own.
func DataDir(t *testing.T) string {
	t.Helper()
	tooltest.NeedPostgres(t, postgres.FindBinaries)
	dir, err := os.MkdirTemp("", "jetmesh-dev-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // a Postgres whose dev was killed may still write there while it ends
		meshtest.Await(t, "the folder to be removed", func() bool { return os.RemoveAll(dir) == nil })
	})
	return dir
}

// PreparedDir is a DataDir in which Postgres was made already, which takes it a second of the processor's time.
func PreparedDir(t *testing.T) string {
	t.Helper()
	dir := DataDir(t)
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
