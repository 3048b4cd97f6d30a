//go:build full

package deployments

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
	"jetmesh/webhook"
)

// startNATS runs a server in this process with exactly the given configuration, on loopback.
func startNATS(t *testing.T, config string) *server.Server {
	t.Helper()
	opts := new(server.Options)
	if err := opts.ProcessConfigString(config); err != nil {
		t.Fatal(err)
	}
	opts.Host = "127.0.0.1"
	opts.Port = -1
	opts.StoreDir = cmp.Or(opts.StoreDir, t.TempDir())
	opts.NoSigs = true
	opts.NoLog = true
	s := must(server.NewServer(opts))(t)
	s.Start()
	t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
	if !s.ReadyForConnections(meshtest.Patience) {
		t.Fatal("the NATS server is not ready")
	}
	return s
}

// A companyNATS is a way into a NATS that others have configured.
type companyNATS struct {
	domain string
	login  func(mesh.Role) (url, creds string)
	stop   func() (restart func()) // of a hub or leaf node
}

// expect runs a command as the admin user.
func (c companyNATS) expect(t *testing.T, wantCode int, want string, args ...string) string {
	t.Helper()
	url, creds := c.login(mesh.RoleAdmin)
	args = append(args, "--nats-url", url, "--nats-domain="+c.domain)
	if creds != "" {
		args = append(args, "--nats-creds", creds, "--nats-inbox", "_INBOX_admin")
	}
	var out output
	code := runHere(t.Context(), t, args, &out, &out)
	text := strings.Join(strings.Fields(out.String()), " ")
	if code != wantCode || !strings.Contains(text, want) {
		t.Fatalf("%v: got exit code %d and\n%s\nwant %d and %q", args, code, &out, wantCode, want)
	}
	return text
}

func (c companyNATS) options(role mesh.Role) (url string, opts []nats.Option) {
	url, creds := c.login(role)
	if creds != "" {
		opts = []nats.Option{nats.UserCredentials(creds), nats.CustomInboxPrefix("_INBOX_" + string(role))}
	}
	return url, opts
}

func (c companyNATS) mesh(t *testing.T, role mesh.Role, cfg mesh.Config) *mesh.Mesh {
	t.Helper()
	url, opts := c.options(role)
	nc := must(mesh.Connect(url, opts...))(t)
	t.Cleanup(nc.Close)
	meshtest.Await(t, "a connection", nc.IsConnected)
	cfg.Domain = c.domain
	cfg.Role = role
	cfg.Logger = meshtest.Logger(t)
	return must(mesh.New(nc, cfg))(t)
}

// startLeaf starts a hub and a leaf node with the given settings. The leaf node's users are those that `topology
// permissions` prints for usersDomain, and the hub's are the plain ones.
func startLeaf(t *testing.T, hubJetStream, leafConfig, usersDomain string) (hub, leaf companyNATS, leafServer *server.Server) {
	t.Helper()
	return startLeafOf(t, "", hubJetStream, leafConfig, usersDomain)
}

// startLeafOf is startLeaf with further settings of the hub.
func startLeafOf(t *testing.T, hubConfig, hubJetStream, leafConfig, usersDomain string) (hub, leaf companyNATS, leafServer *server.Server) {
	t.Helper()
	names := must(mesh.NewNames(""))(t)
	passwords, port := natsroles.NewPasswords(names), freeport.Take()
	start := func(config string, args ...string) (companyNATS, *server.Server) {
		var users output
		if code := runHere(t.Context(), t, append([]string{"topology", "permissions"}, args...), &users, &users); code != exitOK {
			t.Fatal(&users)
		}
		config = string(natsd.Define([]byte(config+"\n"+users.String()), passwords))
		s := startNATS(t, config)
		stop := func() func() {
			s.Shutdown()
			s.WaitForShutdown()
			return func() { startNATS(t, config) }
		}
		return companyNATS{stop: stop, login: func(role mesh.Role) (string, string) {
			return must(natsroles.URL(s.ClientURL(), names, role, passwords))(t), ""
		}}, s
	}
	hub, hubServer := start(fmt.Sprintf(`server_name: hub
		jetstream { max_file_store: 4GB, store_dir: %q, %s }
		leafnodes { listen: "127.0.0.1:%d", authorization { user: link, password: link } }
		%s`, t.TempDir(), hubJetStream, port, hubConfig))
	if err := engine.Of(hub.mesh(t, mesh.RoleAdmin, mesh.Config{})).Topology.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
		t.Fatal(err)
	}
	hub.expect(t, exitOK, "exists MESH_HOOKS", "topology", "apply")
	leaf, leafServer = start(fmt.Sprintf(`server_name: leaf
		leafnodes { remotes: [{url: "nats://link:link@127.0.0.1:%d"}] }
		%s`, port, leafConfig), "--nats-domain="+usersDomain)
	meshtest.Await(t, "the hub's subjects to reach the leaf node", func() bool {
		for _, subject := range []string{"mesh.outcomes.a", "mesh.events.a", "mesh.replay.a", "mesh.dead.a"} {
			if !leafServer.GlobalAccount().SubscriptionInterest(subject) {
				return false
			}
		}
		return hubServer.NumLeafNodes() == 1 && (hubJetStream == "" || leafServer.GlobalAccount().SubscriptionInterest("$JS.hub.API.$KV.a.b"))
	})
	return hub, leaf, leafServer
}

const (
	hubDomain     = "domain: hub"
	ownJetStream  = "jetstream { max_file_store: 20GB, domain: edge }"
	defaultDomain = `default_js_domain: {"$G": hub}`
)

func TestLeafNodeThatCannotWorkNamesTheSetting(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ hub, leaf, users, domain, want string }{
		"no setting":                  {hubDomain, "", "hub", "", "--nats-domain to the same"},
		"no setting, own JetStream":   {hubDomain, ownJetStream, "hub", "", "set --nats-domain to that domain"},
		"the leaf node's own domain":  {hubDomain, ownJetStream, "edge", "edge", "set --nats-domain to that domain"},
		"a hub without a domain":      {"", "", "hub", "hub", "`domain` in the hub's jetstream block"},
		"plain users":                 {hubDomain, "", "", "hub", "topology permissions --nats-domain hub"},
		"plain users, default domain": {hubDomain, defaultDomain, "", "", "topology permissions --nats-domain hub"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub, leaf, leafServer := startLeaf(t, test.hub, test.leaf, test.users)
			messages := func() (n uint64) {
				for _, s := range must(engine.Of(hub.mesh(t, mesh.RoleAdmin, mesh.Config{})).Topology.Streams(t.Context()))(t) {
					n += s.State.LastSeq
				}
				return n
			}
			before := messages()
			leaf.domain = test.domain
			leaf.expect(t, exitFailure, test.want, "topology", "apply")
			for _, create := range []bool{false, true} {
				m := leaf.mesh(t, mesh.RoleHandler, mesh.Config{CreateStreams: create})
				m.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if err := engine.Of(m).Run(ctx); err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "topology apply") {
					t.Errorf("Run: got %v, want %q and no advice to apply the topology", err, test.want)
				}
			}
			if n := leafServer.GlobalAccount().JetStreamUsage().Streams; n != 0 {
				t.Errorf("the leaf node has %d streams, want none", n)
			}
			if n := messages() - before; n != 0 {
				t.Errorf("the hub has stored %d messages, want none", n)
			}
		})
	}
}

func TestDoctorReadsTheRightsOfALeafNodesUser(t *testing.T) {
	t.Parallel()
	_, leaf, _ := startLeaf(t, hubDomain, ownJetStream, "hub")
	leaf.domain = "hub"
	leaf.expect(t, exitOK, "has all permissions for admin", "doctor", "--database-url=", "-o", "json")
}

// The subscriber stands in for a cluster's stream that is being deleted: it still answers, but no lookup finds it.
func TestVanishingStreamIsNotTakenForAnotherDomain(t *testing.T) {
	t.Parallel()
	s := startNATS(t, "jetstream { max_file_store: 4GB }")
	c := companyNATS{login: func(mesh.Role) (string, string) { return s.ClientURL(), "" }}
	m := c.mesh(t, mesh.RoleHandler, mesh.Config{})
	last := must(m.Conn().Subscribe("mesh.outcomes.*", func(msg *nats.Msg) { _ = msg.Respond([]byte(`{"stream":"MESH_OUTCOMES"}`)) }))(t)
	if err := last.AutoUnsubscribe(1); err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(m).Topology.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
		t.Errorf("got %v, want the streams to be created", err)
	}
}

// This user may not ask for its rights, so only its role tells what it may publish.
func TestRelayThatMissesItsStreamsIsDeniedNothing(t *testing.T) {
	t.Parallel()
	s := startNATS(t, `jetstream { max_file_store: 4GB }
		authorization { users: [{user: a, password: a, permissions: {publish: {deny: ["mesh.outcomes.*", "$SYS.>"]}}}] }`)
	nc := must(nats.Connect(s.ClientURL(), nats.UserInfo("a", "a"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})))(t)
	defer nc.Close()
	err := engine.Of(must(mesh.New(nc, mesh.Config{Role: mesh.RoleRelay, Logger: meshtest.Logger(t)}))(t)).Topology.EnsureTopology(t.Context())
	if missing, ok := errors.AsType[*meshtype.TopologyError](err); !ok || !missing.Missing {
		t.Errorf("got %v, want missing streams", err)
	}
	if err := nc.LastError(); err != nil && strings.Contains(err.Error(), "probe") {
		t.Errorf("got %v, want no denied probe", err)
	}
}

// A leaf node always reports a cluster name, so only the durable tells `topology copy` whether the hub is a cluster.
func TestCopyThroughALeafNodeCountsWhatAClusterWouldRepeat(t *testing.T) {
	t.Parallel()
	natstest.NeedVersion(t, "2.15.0", "snapshots that set a durable back")
	_, leaf, _ := startLeaf(t, hubDomain, "", "hub")
	leaf.domain = "hub"
	m := leaf.mesh(t, mesh.RoleAdmin, mesh.Config{})
	for range 3 {
		must(m.JetStream().Publish(t.Context(), "mesh.replay.a", nil))(t)
	}
	durable := &jetstream.ConsumerInfo{Stream: m.Names.EventsStream(), NumAckPending: 1}
	durable.Config.FilterSubject = "mesh.replay.a"
	durable.Delivered.Stream = 3
	for cluster, want := range map[string]uint64{"": 0, "hub": 2} {
		durable.Cluster = &jetstream.ClusterInfo{Name: cluster}
		if got := must(engine.Of(m).Registry.RepeatedAfterSnapshot(t.Context(), durable))(t); got != want {
			t.Errorf("cluster %q: got %d repeated messages, want %d", cluster, got, want)
		}
	}
}

// carriesEvents sends an event through a service, a dead letter, a replay and a webhook, each under its own role.
func (c companyNATS) carriesEvents(t *testing.T) {
	t.Helper()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	admin := c.mesh(t, mesh.RoleAdmin, mesh.Config{})

	var hooked, mended atomic.Bool
	partner := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		hooked.CompareAndSwap(false, strings.Contains(string(body), "total"))
	}))
	t.Cleanup(partner.Close)
	endpoint := endpoints.Endpoint{Name: "partner"}
	endpoint.Settings.URL = partner.URL
	endpoint.Settings.Secrets = []webhook.Secret{{Value: "a secret of the tests, long enough"}}
	must(endpoints.NewRegistry(admin).Create(t.Context(), endpoint, "ann"))(t)
	senders := must(endpoints.NewRunner(endpoints.RunnerConfig{
		Conn: c.mesh(t, mesh.RoleWebhook, mesh.Config{}).Conn(), Mesh: mesh.Config{Domain: c.domain, Role: mesh.RoleWebhook, Logger: env.Log},
		Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}},
	}))(t)
	env.Run("webhooks", senders.Run)

	cfg := service.Config{DB: env.Pool, Mesh: mesh.Config{Domain: c.domain}, Commands: true, Logger: env.Log}
	cfg.NATSURL, cfg.NATSOptions = c.options(mesh.RoleHandler)
	cfg.RelayNATSURL, cfg.RelayNATSOptions = c.options(mesh.RoleRelay)
	cfg.Subscriptions = []mesh.Subscription{mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		if !mended.Load() {
			return mesh.Permanent(errors.New("not yet"))
		}
		return nil
	})}
	cfg.Subscriptions[0].Unordered = true
	orders := must(service.New(cfg))(t)
	env.Run("service", orders.Run)
	meshtest.Await(t, "the service to be ready", func() bool { return orders.Ready() == nil })
	meshtest.Await(t, "the webhook", func() bool {
		if !hooked.Load() {
			env.Write(meshtest.Event("webhook"))
		}
		return hooked.Load()
	})

	ids := []string{env.Write(meshtest.Event("orders"))[0].Row.ID, env.Write(meshtest.Event("orders"))[0].Row.ID}
	for _, id := range ids {
		env.AwaitStatus(id, outbox.StatusFailed)
	}
	mended.Store(true)
	op := operator.Operator{DB: env.Pool, Mesh: admin}
	for _, replayed := range op.ReplayMany(t.Context(), []operator.Target{{ID: ids[0], Generation: operator.AnyGeneration}, {ID: ids[1], Generation: operator.AnyGeneration}}, operator.Action{By: "ann", Reason: "mended"}) {
		if replayed.Err != nil {
			t.Fatal(replayed.Err)
		}
	}
	for _, id := range ids {
		env.AwaitStatus(id, outbox.StatusDispatched)
	}
}

func TestMeshWorksBehindALeafNode(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ config, domain string }{
		"without JetStream":                   {"", "hub"},
		"with its own JetStream":              {ownJetStream, "hub"},
		"with a default domain, no setting":   {defaultDomain, ""},
		"without a system account of its own": {"no_sys_acc: true", "hub"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub, leaf, _ := startLeaf(t, hubDomain, test.config, "hub")
			hub.domain = test.domain
			leaf.domain = test.domain
			for _, way := range []companyNATS{hub, leaf} {
				way.expect(t, exitOK, "exists MESH_WEBHOOK_FAILURES", "topology", "apply")
				if err := engine.Of(way.mesh(t, mesh.RoleHandler, mesh.Config{})).Topology.CheckRights(t.Context()); err != nil {
					t.Errorf("CheckRights: got %v, want no error", err)
				}
			}
			if !strings.Contains(test.config, "no_sys_acc") { // each query of the user's rights takes a second there
				leaf.carriesEvents(t)
			}
		})
	}
}

// A leaf node keeps its clients connected while the hub is away, and answers their requests with "no responders".
func TestServeOnALeafNodeOutlastsTheHub(t *testing.T) {
	t.Parallel()
	hub, leaf, _ := startLeaf(t, hubDomain, "", "hub")
	leaf.domain = "hub"
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	relay, _ := leaf.login(mesh.RoleRelay)
	probes := &clitest.Monitored{T: t, Base: fmt.Sprintf("http://127.0.0.1:%d", freeport.Take())}
	var out output
	env.Run("serve", func(ctx context.Context) error {
		if code := runHere(ctx, t, []string{"serve", "--roles=relay", "--nats-url", relay, "--nats-domain=hub", "--database-url", env.Pool.Config().ConnString(),
			"--listen", strings.TrimPrefix(probes.Base, "http://")}, &out, &out); code != exitOK {
			return fmt.Errorf("exit code %d: %s", code, &out)
		}
		return nil
	})
	handlers := leaf.mesh(t, mesh.RoleHandler, mesh.Config{})
	handlers.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	env.Run("handlers", engine.Of(handlers).Run)
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	probes.Await("/readyz", http.StatusOK)

	restart := hub.stop()
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "the relay to miss the hub", func() bool { return out.Has("events cannot be sent to NATS") })
	restart()
	env.AwaitStatus(id, outbox.StatusDispatched)
	probes.Await("/readyz", http.StatusOK)
}

func TestAdminServerWorksBehindALeafNode(t *testing.T) {
	t.Parallel()
	_, leaf, _ := startLeaf(t, hubDomain, ownJetStream, "hub")
	leaf.domain = "hub"
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	url, _ := leaf.login(mesh.RoleAdmin)
	address := fmt.Sprintf("127.0.0.1:%d", freeport.Take())
	clitest.ServeHere(t, env, "--roles=admin", "--admin-listen", address, "--nats-url", url, "--nats-domain=hub",
		"--database-url", env.Pool.Config().ConnString()).Await("/readyz", http.StatusOK)
	token := regexp.MustCompile(`mesh_\S+`).FindString(leaf.expect(t, exitOK, "mesh_", "token", "create", "--name=ann", "--permission=*"))
	file := filepath.Join(t.TempDir(), "token")
	clitest.WriteFile(t, file, []byte(token))
	for _, args := range [][]string{{"overview"}, {"audit"}} {
		var out output
		meshtest.Await(t, args[0]+" to succeed", func() bool {
			code := runHere(t.Context(), t, append(args, "--admin-url", "http://"+address, "--token-file", file), &out, &out)
			if code == exitUsage {
				t.Fatal(&out)
			}
			return code == exitOK
		})
	}
}
