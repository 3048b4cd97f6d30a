//go:build full

package main

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
)

func serveMonitored(t *testing.T, databaseURL, natsURL string, args ...string) *monitored {
	t.Helper()
	cmd, out := startServe(t, databaseURL, natsURL, append(args, "--log-level", "error", "--listen", "127.0.0.1:0")...)
	line, err := out.ReadString('\n')
	base, ok := strings.CutPrefix(strings.TrimSpace(line), "jetmesh serve: metrics at ")
	if err != nil || !ok {
		t.Fatalf("it says %q, %v", line, err)
	}
	return &monitored{t, cmd, strings.TrimSuffix(base, "/metrics")}
}

// A relay that works and one that stands by are ready; without NATS neither is, and metrics are answered all the same.
func TestServeAnswersMetricsAndProbes(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	server := natstest.Child(t)
	first := serveMonitored(t, pool.Config().ConnString(), server.URL())
	first.await("/livez", 200, "alive")
	first.await("/readyz", 200, "ready\njetmesh ")
	first.await("/metrics", 200, `jetmesh_build_info{commit="`, `jetmesh_outbox_lease_held{schema="mesh"} 1`, `jetmesh_outbox_up{schema="mesh"} 1`, "go_goroutines", `jetmesh_outbox_pending_events{schema="mesh"} 0`)
	second := serveMonitored(t, pool.Config().ConnString(), server.URL())
	second.await("/readyz", 200, "ready")
	second.await("/metrics", 200, `jetmesh_outbox_lease_held{schema="mesh"} 0`)
	if code, _ := first.get("/other"); code != 404 {
		t.Errorf("an unknown path is answered with %d", code)
	}

	server.Kill()
	first.await("/readyz", 503, "NATS is not connected\njetmesh ")
	first.await("/metrics", 200, `jetmesh_outbox_lease_held{schema="mesh"} 0`)
	first.await("/livez", 200, "alive")
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	first.await("/readyz", 200, "ready")

	if err := first.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := first.cmd.Wait(); err != nil {
		t.Errorf("it does not end in good order: %v", err)
	}
}

func TestServeThatCannotListenSaysSo(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	server := natstest.Child(t)
	first := serveMonitored(t, pool.Config().ConnString(), server.URL())
	cmd := exec.Command(program(t), "serve", "--listen", strings.TrimPrefix(first.base, "http://"))
	cmd.Env = append(os.Environ(), "JETMESH_DATABASE_URL="+pool.Config().ConnString(), "JETMESH_NATS_URL="+server.URL())
	out, err := cmd.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "--listen") || !strings.Contains(string(out), "address already in use") {
		t.Errorf("want an error that the --listen address is in use, got %v: %s", err, out)
	}
}

// The example service's handlers are shown by dev, and an address that is taken is no reason not to begin, unless it was given.
func TestDevAnswersMetrics(t *testing.T) {
	t.Parallel()
	first := startDev(t, nil, "--data", preparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--rate", "50", "--listen", "127.0.0.1:0")
	_, text, ok := strings.Cut(first.stdout.String(), "Metrics are at ")
	url, _, _ := strings.Cut(text, "/metrics")
	if !ok {
		t.Fatalf("no address in %s", first.stdout.String())
	}
	m := &monitored{t: t, base: url}
	m.await("/readyz", 200, "ready")
	m.await("/metrics", 200, `jetmesh_handler_slots{subscription=`, `jetmesh_outbox_lease_held{schema="mesh"} 1`, "jetmesh_saga_up 1")
	second := launchDev(t, nil, "--data", dataDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--listen", strings.TrimPrefix(url, "http://"))
	second.wait(exitFailure)
	if !strings.Contains(second.stderr.String(), "--listen") {
		t.Errorf("it says %s", second.stderr.String())
	}
	first.interrupt()
}
