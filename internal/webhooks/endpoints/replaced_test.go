//go:build full

package endpoints_test

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// In a young cluster, a bucket's first leader answers for it after a restart, also if it has come back empty.
func TestNoEndpointIsForgottenWhileAServerIsReplaced(t *testing.T) {
	t.Parallel()
	cluster := natstest.Cluster(t)
	connect := func(url string) *nats.Conn {
		nc, err := mesh.Connect(url, nats.ReconnectWait(5*time.Millisecond), nats.ReconnectJitter(0, 0), nats.CustomReconnectDelay(nil))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		return nc
	}
	f := &fixture{Env: meshtest.OnCluster(t, pgtest.Pool(t, meshtest.Migrate), connect(cluster.URL())), t: t}
	f.m = f.NewMesh()
	f.registry = endpoints.NewRegistry(f.m)
	replaced := cluster.StreamLeader(kv.Stream(f.m.Names.WebhooksBucket()))
	f.Relay(outbox.RelayConfig{})
	nc := connect(replaced.URL())
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: nc, Mesh: mesh.Config{Logger: f.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	if err != nil {
		t.Fatal(err)
	}
	f.Run("runner of endpoints", runner.Run)
	f.awaitRunners(1)
	p := newPartners(t, nil)
	f.queued(p, endpoints.Endpoint{Name: "all"})
	near, err := mesh.New(nc, mesh.Config{Logger: f.Log})
	if err != nil {
		t.Fatal(err)
	}
	f.Write(numbered(0, "a", nil))
	p.await(t, "all", 1)

	if err := replaced.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(replaced.Store); err != nil {
		t.Fatal(err)
	}
	if err := replaced.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	registry, events := endpoints.NewRegistry(near), 1
	meshtest.Await(t, "the server to catch up", func() bool {
		f.Write(numbered(events, "a", nil))
		events++
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		caughtUp := cluster.Behind(ctx) == ""
		list, err := registry.Current(ctx)
		if err == nil && len(list) != 1 {
			t.Fatalf("%d endpoints are listed, want 1", len(list))
		}
		return caughtUp
	})
	meshtest.Await(t, "every webhook", func() bool { return len(slices.Compact(slices.Sorted(slices.Values(p.bodies("all"))))) == events })
}
