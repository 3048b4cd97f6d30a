package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/testkit/logtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/mesh"
)

// meshWithLog connects as a service does, with a slog logger.
func meshWithLog(t *testing.T, url string) (*mesh.Mesh, *logtest.Log) {
	t.Helper()
	nc, err := mesh.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	log := new(logtest.Log)
	m, err := mesh.New(nc, mesh.Config{Slog: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	return m, log
}

func TestFailuresAndDeadLettersAreLogged(t *testing.T) {
	t.Parallel()
	e := start(t)
	m, log := meshWithLog(t, e.js.Conn().ConnectedUrl())
	s := mesh.OnRaw("orders", ordered, func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt == 2 {
			return mesh.Permanent(errors.New("no such customer"))
		}
		return fmt.Errorf("order %s is locked", d.ID)
	})
	s.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	events := e.publishMany(10, "orders")
	p := e.handleOn(m, s)
	for _, ev := range events {
		await(t, "the dead letter's line", func() bool {
			return log.Has("level=ERROR", "the event is exhausted", "event_id="+ev.ID, "attempt=2", "no such customer")
		})
	}
	if !log.Has("level=WARN", "will be retried", "event_id=", "type="+ordered, "attempt=1", "next_try=2", "is locked", "trace_id=trace-1") {
		t.Errorf("the first failure is missing:\n%s", log)
	}
	p.stop()
	if strings.Count(log.String(), "will be retried") != 1 || !log.Has("keeps failing", "failures=9", "subscription=orders") || log.Has("total") {
		t.Errorf("want one failure, a summary of nine and no payload:\n%s", log)
	}
}

// captureStderr is for tests that do not run in parallel.
func captureStderr(t *testing.T) (read func() string) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	original := os.Stderr
	os.Stderr = file
	t.Cleanup(func() { os.Stderr = original; file.Close() })
	return func() string {
		text, _ := os.ReadFile(file.Name())
		return string(text)
	}
}

func TestZeroLoggerWarnsOnStderrAndNopIsSilent(t *testing.T) {
	stderr := captureStderr(t)
	for name, cfg := range map[string]mesh.Config{"zero": {}, "nop": {Logger: zerolog.Nop()}} {
		m, err := mesh.New(new(nats.Conn), cfg)
		if err != nil {
			t.Fatal(err)
		}
		m.Logger().Info().Msg("info of " + name)
		m.Logger().Warn().Msg("warning of " + name)
	}
	if got := stderr(); !strings.Contains(got, "warning of zero") || strings.Count(got, "\n") != 1 {
		t.Errorf("stderr: %s", got)
	}
	if _, err := mesh.New(new(nats.Conn), mesh.Config{Logger: zerolog.Nop(), Slog: slog.Default()}); err == nil || !strings.Contains(err.Error(), "set only one") {
		t.Errorf("two loggers: %v", err)
	}
}

// The port of Postgres behaves so: it accepts the connection and says nothing.
func TestSilentPortIsReportedWhileConnectStillWaits(t *testing.T) {
	stderr := captureStderr(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	defer func() { l.Close(); <-done }()
	go func() {
		defer close(done)
		if nc, err := mesh.Connect("nats://s3cret@"+l.Addr().String(), nats.Timeout(time.Hour)); err == nil {
			nc.Close()
		}
	}()
	await(t, "the warning", func() bool { return strings.Contains(stderr(), "check the address and port") })
	if got := stderr(); !strings.Contains(got, l.Addr().String()) || strings.Contains(got, "s3cret") {
		t.Errorf("stderr: %s", got)
	}
}

func TestWrongAddressAndPasswordAreLoggedOnce(t *testing.T) {
	t.Parallel()
	port := freeport.Take()
	address := fmt.Sprint("127.0.0.1:", port)
	_, right := meshWithLog(t, "nats://a:s3cret@"+address)
	_, wrong := meshWithLog(t, "nats://a:s3cret-typo@"+address)
	await(t, "the warnings", func() bool {
		return right.Has("cannot connect to NATS", address) && wrong.Has("cannot connect to NATS", address)
	})
	natstest.Run(t, natsd.Config{Port: port, ConfigText: []byte(`authorization { users: [ {user: a, password: s3cret} ] }`)})
	await(t, "the connection and the refusal", func() bool { return right.Has("NATS is connected now") && wrong.Has("does not accept the user") })
	if all := right.String() + wrong.String(); strings.Count(all, "\n") != 4 || strings.Contains(all, "s3cret") {
		t.Errorf("logs:\n%s", all)
	}
}
