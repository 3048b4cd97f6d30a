//go:build full

package deployments

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const smallStreams = "--total-bytes=268435456"

// clusterOfThree returns a cluster, and a database on it that has no streams yet.
func clusterOfThree(t *testing.T) (*natstest.Nodes, companyNATS, *meshtest.Env) {
	t.Helper()
	cluster := natstest.Cluster(t)
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	env.NC = must(cluster.Connect())(t)
	t.Cleanup(env.NC.Close)
	return cluster, companyNATS{login: func(mesh.Role) (string, string) { return cluster.URL(), "" }}, env
}

func databaseFlag(env *meshtest.Env) string {
	return "--database-url=" + env.Pool.Config().ConnString()
}

// requireReplicas checks the replicas of all streams but the named ones.
func requireReplicas(t *testing.T, m *mesh.Mesh, want int, except ...string) {
	t.Helper()
	var streams []*jetstream.StreamInfo
	meshtest.Await(t, "the streams to answer", func() bool {
		var err error
		streams, err = engine.Of(m).Topology.Streams(t.Context())
		return err == nil && len(streams) >= 15
	})
	for _, s := range streams {
		if s.Config.Replicas != want && !slices.Contains(except, s.Config.Name) {
			t.Errorf("%s has %d replicas, want %d", s.Config.Name, s.Config.Replicas, want)
		}
	}
}

// createAsOldRelease creates streams with one replica, and no record of who chose that.
func createAsOldRelease(t *testing.T, c companyNATS) {
	t.Helper()
	c.expect(t, exitOK, "created MESH_EVENTS", "topology", "apply", smallStreams, "--replicas=1")
	js := c.mesh(t, mesh.RoleAdmin, mesh.Config{}).JetStream()
	cfg := must(js.Stream(t.Context(), "KV_mesh-floors"))(t).CachedInfo().Config
	delete(cfg.Metadata, "jetmesh.replicas")
	must(js.UpdateStream(t.Context(), cfg))(t)
}

// startOrders starts a relay and a handler, and waits until they have carried an event.
func startOrders(env *meshtest.Env) (stop func()) {
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	_, stopHandler := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	return func() { stopHandler(); stopRelay() }
}

func TestSetupOnAClusterOutlivesTheLossOfAServer(t *testing.T) {
	t.Parallel()
	cluster, c, env := clusterOfThree(t)
	c.expect(t, exitOK, "Streams: 15 created", "setup", databaseFlag(env))
	requireReplicas(t, env.NewMesh(), 3)
	startOrders(env)
	cluster.AwaitCurrent()
	cluster.StreamLeader("MESH_EVENTS").Kill()
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
}

func TestSetupReplicatesStreamsThatWereGivenNoNumber(t *testing.T) {
	t.Parallel()
	cluster, c, env := clusterOfThree(t)
	createAsOldRelease(t, c)
	stop := startOrders(env)
	stop()
	waiting := env.Write(meshtest.Event("orders"))[0].Row.ID
	_, stop = env.Relay(outbox.RelayConfig{})
	env.AwaitStatus(waiting, outbox.StatusDispatching)
	stop()

	c.expect(t, exitFailure, "fewer than three replicas of 15 streams", "doctor", "--strict", "--database-url=")
	c.expect(t, exitOK, "would give 15 streams three replicas", "setup", "--dry-run", databaseFlag(env))
	requireReplicas(t, env.NewMesh(), 1)
	c.expect(t, exitOK, "Streams: 0 created, 15 changed", "setup", databaseFlag(env))
	requireReplicas(t, env.NewMesh(), 3)
	asksForOne := c.mesh(t, mesh.RoleHandler, mesh.Config{Topology: mesh.Topology{Replicas: 1}})
	if err := engine.Of(asksForOne).Topology.VerifyAtStartup(t.Context()); err != nil {
		t.Errorf("a program that asks for one replica cannot start: %v", err)
	}
	c.expect(t, exitOK, "keeps its 3 replicas", "topology", "apply", "--replicas=1")
	meshtest.Await(t, "each replica to catch up", func() bool {
		var out output
		runHere(t.Context(), t, []string{"doctor", "--all", "--database-url=", "--nats-url", cluster.URL()}, &out, &out)
		return strings.Contains(out.String(), "15 streams are replicated") && cluster.Behind(t.Context()) == ""
	})

	cluster.StreamLeader("MESH_EVENTS").Kill()
	startOrders(env)
	env.AwaitStatus(waiting, outbox.StatusDispatched)
}

func TestOneReplicaStaysOnceItWasGiven(t *testing.T) {
	t.Parallel()
	_, c, env := clusterOfThree(t)
	createAsOldRelease(t, c)
	requireOne := func() {
		t.Helper()
		c.expect(t, exitOK, "0 created, 15 unchanged", "setup", databaseFlag(env))
		requireReplicas(t, env.NewMesh(), 1)
		c.expect(t, exitOK, "one replica of 15 streams", "doctor", "--all", "--database-url=")
	}
	c.expect(t, exitOK, "15 unchanged", "setup", "--replicas=1", databaseFlag(env))
	requireOne()
	c.expect(t, exitOK, "num_replicas from 1 to 3", "topology", "apply", "--change", "--replicas=3")
	c.expect(t, exitOK, "num_replicas from 3 to 1", "topology", "apply", "--change", "--replicas=1")
	requireOne()
}

func TestEventsFlowWhileTheAuditLogsOnlyServerIsDown(t *testing.T) {
	t.Parallel()
	cluster, c, env := clusterOfThree(t)
	c.expect(t, exitOK, "created MESH_EVENTS", "topology", "apply", smallStreams)
	js := env.NewMesh().JetStream()
	audit := must(js.Stream(t.Context(), "MESH_AUDIT"))(t).CachedInfo().Config
	audit.Replicas = 1
	if err := js.DeleteStream(t.Context(), audit.Name); err != nil {
		t.Fatal(err)
	}
	must(js.CreateStream(t.Context(), audit))(t)
	cluster.AwaitCurrent()
	cluster.StreamLeader(audit.Name).Kill()
	startOrders(env)
}

func TestReplicasWithinAnAccountsLimits(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		tiers jwt.JetStreamTieredLimits
		note  string
	}{
		"no tier": {jwt.JetStreamTieredLimits{"R1": diskLimit(1 << 30)}, "has no tier R3"},
		"no room": {jwt.JetStreamTieredLimits{"": diskLimit(300 << 20)}, "have its storage limit raised"},
	} {
		t.Run(name, func(t *testing.T) {
			c := startOperated(t, 3, longLogins, test.tiers)
			c.expect(t, exitOK, test.note, "topology", "apply", smallStreams)
			requireReplicas(t, c.mesh(t, mesh.RoleAdmin, mesh.Config{}), 1)
		})
	}
	t.Run("the admin user may not change the audit log", func(t *testing.T) {
		c := startOperated(t, 3, longLogins, jwt.JetStreamTieredLimits{"R1": diskLimit(1 << 30), "R3": diskLimit(1 << 30)})
		createAsOldRelease(t, c)
		c.expect(t, exitOK, "MESH_AUDIT: lacks replicas: allow this user $JS.API.STREAM.UPDATE.MESH_AUDIT", "topology", "apply")
		requireReplicas(t, c.mesh(t, mesh.RoleAdmin, mesh.Config{}), 3, "MESH_AUDIT")
	})
}

func TestSetupCreatesThreeReplicasWhileAServerIsDown(t *testing.T) {
	t.Parallel()
	cluster, c, env := clusterOfThree(t)
	leader := cluster.MetaLeader()
	down := cluster.All[slices.IndexFunc(cluster.All, func(n *natstest.Node) bool { return n != leader })]
	down.Kill()
	c.expect(t, exitOK, "created MESH_EVENTS", "topology", "apply", smallStreams)
	requireReplicas(t, env.NewMesh(), 3)
}

func TestStreamsOfTwoServersKeepOneReplicaAndSayWhy(t *testing.T) {
	t.Parallel()
	var servers []*server.Server
	routes := []int{freeport.Take(), freeport.Take()}
	for i, route := range routes {
		servers = append(servers, startNATS(t, fmt.Sprintf(`server_name: n%d
			jetstream { max_file_store: 4GB }
			cluster { name: pair, listen: "127.0.0.1:%d", routes: ["nats://127.0.0.1:%d"] }`, i, route, routes[1-i])))
	}
	meshtest.Await(t, "the cluster to form", func() bool {
		return slices.ContainsFunc(servers, func(s *server.Server) bool { return len(s.JetStreamClusterPeers()) == 2 })
	})
	c := companyNATS{login: func(mesh.Role) (string, string) { return servers[0].ClientURL(), "" }}
	createAsOldRelease(t, c)
	c.expect(t, exitOK, "15 streams lack replicas, so the loss of one server can stop all events: each replica needs a server", "topology", "apply")
	requireReplicas(t, c.mesh(t, mesh.RoleAdmin, mesh.Config{}), 1)
}

func TestCopyToAClusterHasThreeReplicas(t *testing.T) {
	t.Parallel()
	cluster, _, env := clusterOfThree(t)
	from := natstest.Child(t).URL()
	companyNATS{login: func(mesh.Role) (string, string) { return from, "" }}.expect(t, exitOK, "created MESH_EVENTS", "topology", "apply", smallStreams)
	clitest.ExpectCopy(t, exitOK, "the copy is complete", from, cluster.URL())
	requireReplicas(t, env.NewMesh(), 3)
}
