//go:build full

package main

import (
	"bufio"
	"os"
	"os/exec"
	"sync"
	"testing"

	"jetmesh/internal/obs/version"
	"jetmesh/internal/testkit/logtest"
	"jetmesh/internal/testkit/tooltest"
)

// program is this program's path.
func program(t *testing.T) string { return build(t, buildJetmesh) }

// startServe starts `jetmesh serve` as a process, which is killed when the test ends, and returns what it prints.
func startServe(t *testing.T, databaseURL, natsURL string, args ...string) (*exec.Cmd, *bufio.Reader) {
	t.Helper()
	cmd := exec.Command(program(t), append([]string{"serve"}, args...)...)
	cmd.Env = append(os.Environ(), "JETMESH_DATABASE_URL="+databaseURL, "JETMESH_NATS_URL="+natsURL)
	cmd.Stderr = logtest.Tail(t)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return cmd, bufio.NewReader(out)
}

var (
	buildJetmesh = sync.OnceValues(func() (string, error) { return goBuild("cmd/jetmesh") })
	buildShop    = sync.OnceValues(func() (string, error) { return goBuild("examples/checkout") })
	buildHello   = sync.OnceValues(func() (string, error) { return goBuild("examples/hello") })
)

func build(t *testing.T, once func() (string, error)) string {
	t.Helper()
	path, err := once()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func goBuild(pkg string) (string, error) {
	dir, err := programs()
	if err != nil {
		return "", err
	}
	return tooltest.Build(".", version.Module+"/"+pkg, dir)
}
