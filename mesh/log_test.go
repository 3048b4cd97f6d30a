package mesh_test

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/mesh"
)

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
