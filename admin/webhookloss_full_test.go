//go:build full && unix

package admin_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A lossyStore is a mesh with a relay, an owner of orders and a webhook process, whose NATS a test can set back.
type lossyStore struct {
	*server
	nats   *natsd.Child
	dir    string
	queues hookqueue.Store
}

func newLossyStore(t *testing.T) *lossyStore {
	l := &lossyStore{dir: filepath.Join(t.TempDir(), "store")}
	l.nats = natstest.Child(t, "-store", l.dir)
	nc, err := mesh.Connect(l.nats.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	runEndpoints(t, env)
	l.server = serve(t, env)
	l.queues = hookqueue.Of(l.admin.Service.Mesh)
	return l
}

func (l *lossyStore) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// endpoint creates an endpoint of a new customer.
func (l *lossyStore) endpoint(settings string) (*customer, client.WebhookEndpoint) {
	c := newCustomer(l.t)
	return c, as[client.WebhookEndpoint](l.server, l.token, "POST", "/webhook-endpoints", c.endpoint(settings), 201)
}

func (l *lossyStore) set(e client.WebhookEndpoint, action string) {
	l.t.Helper()
	as[client.WebhookEndpoint](l.server, l.token, "POST", "/webhook-endpoints/"+e.Id+"/"+action, "", 200)
}

func (l *lossyStore) awaitQueued(e client.WebhookEndpoint, n int) {
	l.t.Helper()
	meshtest.Await(l.t, fmt.Sprint(n, " events in the queue"), func() bool {
		depths, err := l.queues.Depths(l.t.Context(), "*")
		return err == nil && depths.Waiting[e.Subscription] >= n
	})
}

func (l *lossyStore) awaitEmptyQueues() {
	l.t.Helper()
	meshtest.Await(l.t, "empty queues without gaps", func() bool {
		gaps, err := l.queues.Gaps(l.t.Context())
		depths, err2 := l.queues.Depths(l.t.Context(), "*")
		return err == nil && err2 == nil && len(gaps)+len(depths.Waiting) == 0
	})
}

// awaitCheckpoint waits until an outbox has stored a checkpoint that meets a condition.
func awaitCheckpoint(t *testing.T, env *meshtest.Env, condition string, args ...any) {
	t.Helper()
	meshtest.Await(t, "a checkpoint with "+condition, func() bool {
		tag, err := env.Pool.Exec(t.Context(), `select from mesh.admin_backup where bucket = 'webhook-queues' and `+condition, args...)
		return err == nil && tag.RowsAffected() == 1
	})
}

// synced returns what a power cut leaves of the streams that match a pattern: their files as they are now.
func (l *lossyStore) synced(pattern string) (setBack func() error) {
	old := filepath.Join(l.t.TempDir(), "store")
	l.check(errors.Join(l.nats.Pause(), os.CopyFS(old, os.DirFS(l.dir)), l.nats.Resume()))
	return func() error {
		streams, err := filepath.Glob(filepath.Join(old, "jetstream", "*", "streams", pattern))
		if len(streams) == 0 {
			return errors.New("no stream matches " + pattern)
		}
		for _, from := range streams {
			to := l.dir + from[len(old):]
			err = errors.Join(err, os.RemoveAll(to), os.CopyFS(to, os.DirFS(from)))
		}
		return err
	}
}

// kill restarts NATS, and changes its store meanwhile.
func (l *lossyStore) kill(change func() error) {
	l.t.Helper()
	reconnects := l.env.NC.Stats().Reconnects
	l.nats.Kill()
	l.check(errors.Join(change(), l.nats.Restart(l.t.Context())))
	meshtest.Await(l.t, "the connection to be back", func() bool { return l.env.NC.IsConnected() && l.env.NC.Stats().Reconnects > reconnects })
}

func (l *lossyStore) restart() {
	l.t.Helper()
	reconnects := l.env.NC.Stats().Reconnects
	l.check(l.nats.Restart(l.t.Context()))
	meshtest.Await(l.t, "the connection to be back", func() bool { return l.env.NC.IsConnected() && l.env.NC.Stats().Reconnects > reconnects })
}

func (l *lossyStore) loseStore() {
	l.kill(func() error { return os.RemoveAll(l.dir) })
	meshtest.On(l.t, l.env.Pool, l.env.NC) // creates the streams
}

func TestPowerCutLosesNoWebhook(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		streams   string
		depth     int64
		unwatched bool // the sequences pass their old values before an admin server looks
	}{
		"whole store": {streams: "*"},
		"queues":      {streams: "MESH_HOOKS", unwatched: true},
		"gaps":        {streams: "KV_mesh-floors", depth: 6},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLossyStore(t)
			_, err := engine.Of(l.admin.Service.Mesh).Topology.ChangeStreams(t.Context(), mesh.Topology{WebhookQueueDepth: c.depth}, nil)
			l.check(err)
			plain, first := l.endpoint("")
			ordered, second := l.endpoint(`,"ordered":true`)
			ids := writeOrders(l.env, 1)
			plain.await(t, 1, ids...)
			ordered.await(t, 1, ids...)
			l.awaitEmptyQueues()
			l.set(first, "disable")
			l.set(second, "disable")
			ids = append(ids, writeOrders(l.env, 4)...)
			l.awaitQueued(first, 4)
			setBack := l.synced(c.streams)
			ids = append(ids, writeOrders(l.env, 16)...)
			if c.depth > 0 {
				awaitCheckpoint(t, l.env, `document #> array['waits', $1, 'gaps'] is not null`, first.Subscription)
			} else {
				l.awaitQueued(first, 20)
			}
			if c.unwatched {
				l.stop()
			}
			l.kill(setBack)
			if c.unwatched {
				ids = append(ids, writeOrders(l.env, 25)...)
				l.awaitQueued(second, 29)
				l.server = serve(t, l.env)
			}
			l.set(first, "enable")
			l.set(second, "enable")

			plain.await(t, 1, ids...)
			ordered.await(t, 1, ids...)
			l.awaitEmptyQueues()
			if got := plain.received(); len(got) != len(ids) {
				t.Errorf("got %d webhooks for %d events", len(got), len(ids))
			}
			if got := ordered.received(); got[len(got)-1] != ids[len(ids)-1] {
				t.Errorf("the ordered endpoint has ended on event %d of %d", slices.Index(ids, got[len(got)-1])+1, len(ids))
			}
		})
	}
}

func TestRestartOfNATSRepeatsNoWebhook(t *testing.T) {
	t.Parallel()
	l := newLossyStore(t)
	current, _ := l.endpoint(`,"ordered":true`)
	behind, e := l.endpoint("")
	l.set(e, "disable")
	ids := writeOrders(l.env, 5)
	current.await(t, 1, ids...)
	meshtest.Await(t, "only the disabled endpoint's events to wait", func() bool {
		depths, err := l.queues.Depths(t.Context(), "*")
		return err == nil && len(depths.Waiting) == 1 && depths.Waiting[e.Subscription] == len(ids)
	})
	l.restart()
	awaitCheckpoint(t, l.env, `document ->> 'run' like '%' || $1`, l.env.NC.ConnectedServerId())
	l.set(e, "enable")
	l.awaitEmptyQueues()
	for _, c := range []*customer{current, behind} {
		if got := c.received(); len(got) != len(ids) {
			t.Errorf("got %d webhooks for %d events", len(got), len(ids))
		}
	}
}

//test:slow
func TestRestartOfNATSRepeatsNoDiscardedWebhookNorItsSuccessor(t *testing.T) {
	t.Parallel()
	l := newLossyStore(t)
	ctx, m := t.Context(), l.admin.Service.Mesh
	c, e := l.endpoint(`,"ordered":true,"maxRetries":1`)
	awaitCheckpoint(t, l.env, `true`)
	l.stop() // so that the restart puts all events in doubt
	c.knows("another secret")
	writeOrders(l.env, 1)
	var dead []meshtype.DeadLetter
	meshtest.Await(t, "the dead letter", func() bool {
		dead, _, _ = engine.Of(m).DeadLetters.DeadLetters(ctx, meshtype.DeadFilter{Subscription: e.Subscription}, 1, "")
		return len(dead) == 1
	})
	l.check(upkeep.Discard(ctx, m, dead[0].Seq, "ann"))
	c.knows(hookSecret)
	next := writeOrders(l.env, 1)
	c.await(t, 1, next...)
	l.awaitEmptyQueues()
	l.restart()
	serve(t, l.env)
	awaitCheckpoint(t, l.env, `document ->> 'run' like '%' || $1`, l.env.NC.ConnectedServerId())
	l.awaitEmptyQueues()
	if got := c.received(); !slices.Equal(got, next) {
		t.Errorf("got %v, want %v", got, next)
	}
}

func TestLossNamesAQuietOutboxUntilItIsForgotten(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*lossyStore){"store": (*lossyStore).loseStore, "latest writes": (*lossyStore).restart} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, ctx := newLossyStore(t), t.Context()
			quiet := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), l.env.NC)
			_, stop := quiet.Relay(outbox.RelayConfig{})
			c, e := l.endpoint("")
			c.await(t, 1, writeOrders(quiet, 1)...)
			awaitCheckpoint(t, l.env, `json_array_length(document -> 'senders') = 1`)
			stop()
			own, err := operator.DefaultSchema.Sources(ctx, quiet.Pool)
			l.check(err)
			named := func() bool {
				gaps, _ := l.queues.Gaps(ctx)
				return slices.ContainsFunc(gaps[e.Subscription], func(g hookqueue.Gap) bool { return g.Source == own.Source })
			}
			fault(l)
			meshtest.Await(t, "a gap of the outbox", named)
			meshtest.Await(t, "the outbox to be forgotten", func() bool {
				_, _ = upkeep.ForgetOutbox(ctx, l.admin.Service.Mesh, own.Source, nil) // refused while its relay seems to run
				return !named() && l.sql(`select from mesh.admin_backup where bucket = 'webhook-queues' and document -> 'senders' is null`) == 1
			})
		})
	}
}

// Only a failed request shows the restart of a server that is not the connection's, and a stopped admin server makes none.
//
//test:slow
func TestNewAdminServerFindsALossOnAnotherNATSServer(t *testing.T) {
	t.Parallel()
	cluster, ctx := natstest.Cluster(t), t.Context()
	connect := func(node *natstest.Node) *nats.Conn {
		nc, err := mesh.Connect(node.URL())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		return nc
	}
	pool := pgtest.Pool(t, meshtest.Migrate)
	names := hookstream.Of(meshtest.On(t, pool, connect(cluster.All[0])).NewMesh().Names)
	holder := slices.Index(cluster.All, cluster.StreamLeader(names.Queues()))
	env := meshtest.On(t, pool, connect(cluster.All[(holder+1)%3]))
	env.Relay(outbox.RelayConfig{})
	runEndpoints(t, env)
	l := &lossyStore{server: serve(t, env), queues: hookqueue.Of(env.NewMesh())}
	_, e := l.endpoint("")
	l.set(e, "disable")
	awaitCheckpoint(t, env, `true`)
	l.stop()
	writeOrders(env, 1)
	l.awaitQueued(e, 1)
	stream, err := env.NewMesh().JetStream().Stream(ctx, names.Queues())
	l.check(err)
	l.check(stream.Purge(ctx, jetstream.WithPurgeSubject(names.QueueSubject(e.Subscription))))
	serve(t, env)
	awaitCheckpoint(t, env, `document #> array['waits', $1, 'gaps'] is not null`, e.Subscription)

	near, err := hookqueue.Of(meshtest.On(t, pool, connect(cluster.All[holder])).NewMesh()).StreamState(ctx)
	far, err2 := l.queues.StreamState(ctx)
	l.check(errors.Join(err, err2))
	if !far.Continues(near.Run) {
		t.Errorf("the run %q looks like a restart of %q", far.Run, near.Run)
	}
}

//test:slow
func TestLostStoreGetsItsEndpointsAndTheirEventsBack(t *testing.T) {
	t.Parallel()
	l := newLossyStore(t)
	ctx, service := t.Context(), l.admin.Service
	beside := func() *meshtest.Env {
		env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), l.env.NC)
		env.Relay(outbox.RelayConfig{})
		return env
	}
	billing, unwatched, unrelated := beside(), beside(), beside()
	c, e := l.endpoint("")
	_, removed := l.endpoint("")
	owner := newCustomer(t)
	as[client.WebhookEndpoint](l.server, l.token, "POST", "/webhook-endpoints", `{"name":"owner","url":"`+owner.URL+`","secret":"`+hookSecret+`","owner":"invoices"}`, 201)
	l.set(e, "disable")
	ids := slices.Concat(writeOrders(l.env, 3), writeOrders(billing, 3), writeOrders(unwatched, 1))
	l.awaitQueued(e, 7)
	awaitCheckpoint(t, l.env, `json_array_length(document -> 'senders') = 3`)
	stale := serve(t, billing)
	awaitCheckpoint(t, l.env, `document #> array['waits', $1] is not null`, e.Subscription)
	awaitCheckpoint(t, billing, `document #> array['waits', $1] is not null`, e.Subscription)
	meshtest.Await(t, "billing's copies", func() bool { return stale.sql(`select from mesh.admin_backup where key like 'endpoint.%'`) == 4 })
	stale.stop()
	as[client.WebhookEndpoint](l.server, l.token, "DELETE", "/webhook-endpoints/"+removed.Id, "", 200)
	late, uncopied := l.endpoint("") // billing has no copy of it
	l.set(uncopied, "disable")
	ids = append(ids, writeOrders(billing, 1)...)

	l.loseStore()
	serve(t, billing)
	invoice := unrelated.Write(meshtest.Event("invoices"))[0].Row.ID
	owner.await(t, 1, invoice)
	l.awaitQueued(e, 6)
	if st, err := service.EndpointStates.Get(ctx, e.Subscription, endpoints.StateKey); err != nil || !st.Disabled || len(c.received()) > 0 {
		t.Errorf("the disabled endpoint has the state %+v, %v, and has got %v", st, err, c.received())
	}
	_, err := service.EndpointStates.Enable(ctx, e.Subscription, endpoints.StateKey, "ann", "")
	l.check(err)
	c.await(t, 1, ids[:6]...)
	_, err = service.EndpointStates.Enable(ctx, uncopied.Subscription, endpoints.StateKey, "ann", "")
	l.check(err)
	late.await(t, 1, ids[len(ids)-1])

	own, err := operator.DefaultSchema.Sources(ctx, unwatched.Pool)
	l.check(err)
	meshtest.Await(t, "only the gap of the outbox without an admin server to stay", func() bool {
		all, err := l.queues.Gaps(ctx)
		gaps := all[e.Subscription]
		return err == nil && len(gaps) > 0 && !slices.ContainsFunc(gaps, func(g hookqueue.Gap) bool { return g.Source != own.Source })
	})
	serve(t, unwatched)
	c.await(t, 1, ids...)
	l.awaitEmptyQueues()
	if _, err := service.Endpoints.Get(ctx, removed.Id); !errors.Is(err, endpoints.ErrNotFound) {
		t.Errorf("the removed endpoint: got %v, want it to stay removed", err)
	}
}

func TestReplayThatAnOldReleaseOwesIsSent(t *testing.T) {
	t.Parallel()
	l := newLossyStore(t)
	id := writeOrders(l.env, 1)[0]
	l.sql(`update mesh.outbox set created_at = now() - interval '1 h', published_at = now() - interval '1 h'`)
	c, e := l.endpoint("")
	l.stop()
	m := l.admin.Service.Mesh
	bucket, key := engine.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}, "owed-replay."+e.Id
	owed := fmt.Sprintf(`{"endpoint":%q,"since":%q,"until":%q,"purged":{"another outbox":%[3]q}}`, e.Id, time.Now().Add(-2*time.Hour).Format(time.RFC3339), time.Now().Add(-time.Minute).Format(time.RFC3339))
	_, err := bucket.Put(t.Context(), key, []byte(owed), 0, 0)
	l.check(err)
	serve(t, l.env)
	c.await(t, 1, id)
	meshtest.Await(t, "the replay to be forgotten", func() bool { _, _, found, err := bucket.Get(t.Context(), key); return err == nil && !found })
	if st, err := l.admin.Service.EndpointStates.Get(t.Context(), e.Subscription, endpoints.StateKey); err != nil || st.LostSince.IsZero() {
		t.Errorf("got the state %+v, %v; want a report of the purged events", st, err)
	}
}
