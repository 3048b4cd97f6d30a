//go:build full

package endpoints_test

import (
	"context"
	"io"
	"log"
	"os"
	"os/exec"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/tier"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

const childNATS = "JETMESH_TEST_RUNNER_NATS_URL"

func init() { tier.RegisterChildMain(runAsChild) }

// runAsChild turns the test binary into a process with a runner, which ends when its input does.
func runAsChild() {
	url := os.Getenv(childNATS)
	if url == "" {
		return
	}
	go func() { io.Copy(io.Discard, os.Stdin); os.Exit(0) }()
	nc, err := mesh.Connect(url)
	if err != nil {
		log.Fatal(err)
	}
	r, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: nc, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(r.Run(context.Background()))
}

func (f *fixture) runChild() *os.Process {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childNATS+"="+f.roles.URL(mesh.RoleWebhook), "GOGC=100")
	cmd.Stderr = logtest.Tail(f.t)
	_, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return cmd.Process
}
