package main

import (
	"os"
	"path/filepath"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

func TestProgramHandlesItsOwnEventAndEnds(t *testing.T) {
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	env.Relay(outbox.RelayConfig{})
	t.Setenv("JETMESH_DATABASE_URL", env.Pool.Config().ConnString())
	t.Setenv("JETMESH_NATS_URL", server.URL())

	file, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	stdout := os.Stdout
	os.Stdout = file
	err = run()
	os.Stdout = stdout
	if err != nil {
		t.Fatal(err)
	}

	if printed, err := os.ReadFile(file.Name()); err != nil || string(printed) != "hello, world\n" {
		t.Errorf("got %q and the error %v, want one greeting", printed, err)
	}
	env.AwaitCount(outbox.StatusDispatched, 1)
}
