//go:build full

package deployments

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The program makes everything threefold, and relays on while a server that leads is lost.
func TestServeWithThreeReplicasOutlivesTheLossOfAServer(t *testing.T) {
	t.Parallel()
	cluster := natstest.Cluster(t)
	pool := pgtest.Pool(t, meshtest.Migrate)
	serve := exec.Command(clitest.Program(t), "serve", "--replicas", "3", "--log-level", "error")
	serve.Env = append(clitest.CleanEnv(), "JETMESH_DATABASE_URL="+pool.Config().ConnString(), "JETMESH_NATS_URL="+cluster.URL())
	if lines := startProcess(t, serve); !lines.Scan() || !strings.Contains(lines.Text(), "ready") {
		t.Fatalf("serve says %q", lines.Text())
	}
	nc, err := mesh.Connect(cluster.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"MESH_EVENTS", "MESH_OUTCOMES", "MESH_DEAD", "KV_mesh-failures", "KV_mesh-floors", "MESH_COMMANDS", "KV_mesh-commands", "KV_mesh-admin", "MESH_AUDIT", "KV_mesh-rules", "MESH_NOTIFICATIONS", "KV_mesh-webhooks", "MESH_WEBHOOK_ATTEMPTS"} {
		var s jetstream.Stream
		meshtest.Await(t, "the state of "+name, func() bool { // a busy cluster may not answer in time
			s, err = js.Stream(t.Context(), name)
			return err == nil
		})
		if s.CachedInfo().Config.Replicas != 3 || len(s.CachedInfo().Cluster.Replicas) != 2 {
			t.Fatalf("stream %s is %+v, want 3 replicas", name, s.CachedInfo())
		}
	}
	env := meshtest.WithPool(t, pool)
	env.NC = nc
	var mu sync.Mutex
	handled := map[string]bool{}
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		mu.Lock()
		defer mu.Unlock()
		handled[d.ID] = true
		return nil
	})
	sub.AckWait = 3 * time.Second
	env.Handle(sub)
	var ids []string
	write := func(n int) {
		for range n {
			ids = append(ids, env.Write(meshtest.Event("orders"))[0].Row.ID)
		}
		env.AwaitCount(outbox.StatusDispatched, len(ids))
	}
	write(50)
	leader := cluster.StreamLeader("MESH_EVENTS")
	cluster.LeadStream("MESH_OUTCOMES", leader)
	leader.Kill()
	write(50)
	mu.Lock()
	defer mu.Unlock()
	for _, id := range ids {
		if !handled[id] {
			t.Errorf("event %s was not handled", id)
		}
	}
}

// A single server cannot keep three replicas: the program says so and ends.
func TestServeWithThreeReplicasOnASingleServer(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	serve := exec.Command(clitest.Program(t), "serve", "--replicas", "3", "--log-level", "error")
	serve.Env = append(clitest.CleanEnv(), "JETMESH_DATABASE_URL="+pool.Config().ConnString(), "JETMESH_NATS_URL="+natstest.Child(t).URL())
	out, err := serve.CombinedOutput()
	if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) || exit.ExitCode() != exitFailure || !strings.Contains(string(out), "3 replicas need a cluster of three servers") || strings.Count(string(out), "\n") > 15 { // a line for each stream
		t.Errorf("want exit code 1 and at most 15 lines that ask for a cluster, got %v: %s", err, out)
	}
}
