package faketime

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/child"
	"jetmesh/internal/lab/testkit/pgtest"
)

// A Host runs a test on fake time again and again, each time in a new process. It has a Postgres server to itself, so
// no other test's transaction holds back a snapshot. It cleans up after each process, which may therefore exit at any
// point.
type Host struct {
	server   string // its URL
	template string
}

// NewHost starts a server until the test ends. template is as in [Run].
func NewHost(tb testing.TB, template func(ctx context.Context, url string) error) *Host {
	tb.Helper()
	server, ctx := pgtest.Server(tb, false), tb.Context()
	h := &Host{server: server.URL("postgres"), template: server.URL("postgres") + "#fake"}
	pgtest.NeedVersionAt(tb, h.server, oldestPostgres, "fake time")
	err := h.administer(ctx, func(conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, `create database fake`)
		return err
	})
	if err := errors.Join(err, install(ctx, server.URL("fake")), template(ctx, server.URL("fake"))); err != nil {
		tb.Fatalf("faketime: %v", err)
	}
	return h
}

// ErrTooSlow means that a test has not ended, and that the machine may be to blame.
var ErrTooSlow = errors.New("faketime: the machine is too slow")

// Run runs a top-level test that calls [Run], with further variables in its environment, and returns its output.
// The error is [ErrTooSlow] if ctx ends first, or if the fake clock stops while the process gets little CPU time.
func (h *Host) Run(ctx context.Context, test string, env ...string) (output []byte, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "faketime-")
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, "-test.run=^"+test+"$", "-test.timeout=0")
	cmd.Env = append(append(os.Environ(), env...), testVariable+"="+test, templateVariable+"="+h.template, "TMPDIR="+dir)
	cmd.SysProcAttr = child.Attributes(syscall.SIGKILL)
	runtime.LockOSThread() // the child is killed when the thread that started it ends
	defer runtime.UnlockOSThread()
	began := time.Now()
	output, err = cmd.CombinedOutput()
	if err != nil && (ctx.Err() != nil || starved(cmd.ProcessState, time.Since(began))) {
		err = ErrTooSlow
	}
	return output, errors.Join(err, os.RemoveAll(dir), h.dropCopies(context.WithoutCancel(ctx)))
}

// starved tells a slow machine from a busy loop, which stops the clock too.
func starved(p *os.ProcessState, took time.Duration) bool {
	return p.ExitCode() == exitStandstill && p.UserTime()+p.SystemTime() < took/4
}

func (h *Host) dropCopies(ctx context.Context) error {
	return h.administer(ctx, func(conn *pgx.Conn) error {
		rows, _ := conn.Query(ctx, `select quote_ident(datname) from pg_database where not datistemplate and datname not in ('postgres', 'fake')`)
		names, err := pgx.CollectRows(rows, pgx.RowTo[string])
		for _, name := range names {
			_, dropErr := conn.Exec(ctx, `drop database `+name+` with (force)`)
			err = errors.Join(err, dropErr)
		}
		return err
	})
}

func (h *Host) administer(ctx context.Context, do func(*pgx.Conn) error) error {
	conn, err := pgx.Connect(ctx, h.server)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return do(conn)
}
