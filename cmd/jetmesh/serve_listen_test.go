//go:build full

package main

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
)

// A relay that works and one that stands by are ready; without NATS neither is, and metrics are answered all the same.
//
//test:slow
func TestServeAnswersMetricsAndProbes(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	server := natstest.Child(t)
	first := clitest.ServeMonitored(t, pool.Config().ConnString(), server.URL())
	first.Await("/livez", 200, "alive")
	first.Await("/readyz", 200, "ready\njetmesh ")
	first.Await("/metrics", 200, `jetmesh_build_info{commit="`, `jetmesh_outbox_lease_held{schema="mesh"} 1`, `jetmesh_outbox_up{schema="mesh"} 1`, "go_goroutines", `jetmesh_outbox_pending_events{schema="mesh"} 0`)
	second := clitest.ServeMonitored(t, pool.Config().ConnString(), server.URL())
	second.Await("/readyz", 200, "ready")
	second.Await("/metrics", 200, `jetmesh_outbox_lease_held{schema="mesh"} 0`)
	if code, _ := first.Get("/other"); code != 404 {
		t.Errorf("an unknown path is answered with %d", code)
	}

	server.Kill()
	first.Await("/readyz", 503, "NATS is not connected\njetmesh ")
	first.Await("/metrics", 200, `jetmesh_outbox_lease_held{schema="mesh"} 0`)
	first.Await("/livez", 200, "alive")
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	first.Await("/readyz", 200, "ready")

	if err := first.Cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := first.Cmd.Wait(); err != nil {
		t.Errorf("it does not end in good order: %v", err)
	}
}

func TestServeThatCannotListenSaysSo(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	server := natstest.Child(t)
	first := clitest.ServeMonitored(t, pool.Config().ConnString(), server.URL())
	cmd := exec.Command(clitest.Program(t), "serve", "--listen", strings.TrimPrefix(first.Base, "http://"))
	cmd.Env = append(os.Environ(), "JETMESH_DATABASE_URL="+pool.Config().ConnString(), "JETMESH_NATS_URL="+server.URL())
	out, err := cmd.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "--listen") || !strings.Contains(string(out), "address already in use") {
		t.Errorf("want an error that the --listen address is in use, got %v: %s", err, out)
	}
}

// The example service's handlers are shown by dev, and an address that is taken is no reason not to begin, unless it was given.
//
//test:slow
func TestDevAnswersMetrics(t *testing.T) {
	t.Parallel()
	first := clitest.StartDev(t, nil, "--data", clitest.PreparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--rate", "50", "--listen", "127.0.0.1:0")
	_, text, ok := strings.Cut(first.Stdout.String(), "Metrics are at ")
	url, _, _ := strings.Cut(text, "/metrics")
	if !ok {
		t.Fatalf("no address in %s", first.Stdout.String())
	}
	m := &clitest.Monitored{T: t, Base: url}
	m.Await("/readyz", 200, "ready")
	m.Await("/metrics", 200, `jetmesh_handler_slots{subscription=`, `jetmesh_outbox_lease_held{schema="mesh"} 1`, "jetmesh_saga_up 1")
	second := clitest.LaunchDev(t, nil, "--data", clitest.DataDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--listen", strings.TrimPrefix(url, "http://"))
	second.Wait(exitFailure)
	if !strings.Contains(second.Stderr.String(), "--listen") {
		t.Errorf("it says %s", second.Stderr.String())
	}
	first.Interrupt()
}
