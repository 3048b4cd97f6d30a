package mesh_test

import (
	"log"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/mesh"
)

// captureSlog is for tests that do not run in parallel. slog's default logger writes to the process's log.
func captureSlog(t *testing.T) (read func() string) {
	lines, original := new(logtest.Log), log.Writer()
	log.SetOutput(lines)
	t.Cleanup(func() { log.SetOutput(original) })
	return lines.String
}

func TestZeroLoggerWarnsThroughSlogAndNopIsSilent(t *testing.T) {
	logged := captureSlog(t)
	for name, cfg := range map[string]mesh.Config{"zero": {}, "nop": {Logger: zerolog.Nop()}} {
		m, err := mesh.New(new(nats.Conn), cfg)
		if err != nil {
			t.Fatal(err)
		}
		m.Logger().Info().Msg("info of " + name)
		m.Logger().Warn().Msg("warning of " + name)
	}
	if got := logged(); !strings.Contains(got, "warning of zero") || strings.Count(got, "\n") != 1 {
		t.Errorf("logged: %s", got)
	}
	if _, err := mesh.New(new(nats.Conn), mesh.Config{Logger: zerolog.Nop(), Slog: slog.Default()}); err == nil || !strings.Contains(err.Error(), "set only one") {
		t.Errorf("two loggers: %v", err)
	}
}

// The port of Postgres behaves so: it accepts the connection and says nothing.
func TestSilentPortIsReportedWhileConnectStillWaits(t *testing.T) {
	logged := captureSlog(t)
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
	await(t, "the warning", func() bool { return strings.Contains(logged(), "check the address and port") })
	if got := logged(); !strings.Contains(got, l.Addr().String()) || strings.Contains(got, "s3cret") {
		t.Errorf("logged: %s", got)
	}
}
