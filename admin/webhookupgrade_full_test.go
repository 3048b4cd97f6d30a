//go:build full

package admin_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// A tapEndpoint is an ordered endpoint as release 0.8 has stored it.
type tapEndpoint struct {
	client.WebhookEndpoint
	*customer
	t   *testing.T
	env *meshtest.Env
	m   *mesh.Mesh
}

func newStoredEndpoint(t *testing.T, env *meshtest.Env, consumers ...string) *tapEndpoint {
	e := &tapEndpoint{customer: newCustomer(t), t: t, env: env, m: env.NewMesh()}
	made, err := endpoints.NewRegistry(e.m).Create(t.Context(), endpoints.Endpoint{Name: "acme", Consumers: consumers, Types: []string{"order.created"}, Ordered: true,
		Settings: webhook.Endpoint{URL: e.URL, Secrets: []webhook.Secret{{Value: hookSecret}}}}, "ann")
	e.check(err)
	e.Id, e.Subscription = made.ID, endpoints.SubscriptionOf(made.ID)
	return e
}

// newTapEndpoint returns an endpoint with a tap and no queue.
func newTapEndpoint(t *testing.T, depth int64) *tapEndpoint {
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	e := newStoredEndpoint(t, env, "orders")
	_, err := engine.Of(e.m).Topology.ChangeStreams(t.Context(), mesh.Topology{WebhookQueueDepth: depth}, nil)
	e.check(err)
	e.storeTap(e.Subscription, "orders")
	e.edit(func(stored *endpoints.Endpoint) { stored.QueuedAt = time.Time{} })
	e.forgetVersion()
	return e
}

func (e *tapEndpoint) storeTap(name, consumer string) jetstream.Consumer {
	cfg := registry.DurableConfig(e.m.Names, name, []string{consumer}, time.Minute, registry.Order{Ordered: true})
	cfg.Durable = taps.FormerDurable(name)
	cfg.Metadata["mesh.kind"] = taps.FormerKind
	durable, err := e.m.JetStream().CreateConsumer(e.t.Context(), e.m.Names.EventsStream(), cfg)
	e.check(err)
	return durable
}

// trimFor removes the events of orders from the stream, and notes that in a tap's checkpoint.
func (e *tapEndpoint) trimFor(name string) {
	events, err := e.m.Events(e.t.Context())
	e.check(err)
	info, orders := events.CachedInfo(), []string{"orders"}
	gap := map[string]any{"from": 1, "to": info.State.LastSeq, "since": info.State.FirstTime, "until": info.State.LastTime, "open": orders}
	checkpoint := map[string]any{"subscription": name, "kind": taps.FormerKind, "consumers": orders, "streamCreated": info.Created, "gaps": []any{gap}}
	e.check(kv.Open(e.m.JetStream(), e.m.Names.FloorsBucket()).Set(e.t.Context(), taps.FormerDurable(name), checkpoint))
	trim(e.t, e.m, "orders")
}

func (e *tapEndpoint) check(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *tapEndpoint) edit(change func(*endpoints.Endpoint)) {
	_, err := kv.Change(e.t.Context(), kv.Open(e.m.JetStream(), e.m.Names.WebhooksBucket()), "endpoint."+e.Id, func(stored *endpoints.Endpoint, _ bool) bool {
		change(stored)
		return true
	})
	e.check(err)
}

func (e *tapEndpoint) forgetVersion() {
	e.check(natsconn.Of(e.m.JetStream()).SetStreamFields(e.t.Context(), kv.Stream(e.m.Names.FloorsBucket()), map[string]any{"metadata": map[string]string{"jetmesh.version": "0"}}))
}

// upgradeAndAwait returns all that the endpoint has received once nothing waits.
func (e *tapEndpoint) upgradeAndAwait(ids []string) []string {
	e.t.Helper()
	e.check(engine.Of(e.m).Topology.ApplyTopology(e.t.Context(), mesh.Topology{}))
	runEndpoints(e.t, e.env)
	serve(e.t, e.env)
	e.await(e.t, 1, ids...)
	awaitNoBacklog(e.t, e.m)
	return e.received()
}

func TestUpgradeRefillsWhatATapHasMissed(t *testing.T) {
	t.Parallel()
	e := newTapEndpoint(t, 0)
	ids := writeOrders(e.env, 3)
	e.trimFor(e.Subscription)
	ids = append(ids, writeOrders(e.env, 2)...)
	if got := e.upgradeAndAwait(ids); got[len(got)-1] != ids[4] {
		t.Errorf("got %v, want to end on %s", got, ids[4])
	}
}

func TestUpgradeRefillsReplaysThatDoNotFit(t *testing.T) {
	t.Parallel()
	e := newTapEndpoint(t, 4)
	ids := writeOrders(e.env, 6)
	for _, id := range ids {
		row, _ := e.env.Row(id)
		_, err := e.m.JetStream().PublishMsg(t.Context(), row.Message(e.m.Names.ReplaySubject(e.Subscription, row.Consumer, row.Type), id+"#again"))
		e.check(err)
	}
	e.upgradeAndAwait(ids)
}

func TestUpgradeGivesEndpointsTheBacklogsOfTheirRouters(t *testing.T) {
	t.Parallel()
	for name, depth := range map[string]int64{"all fit": 0, "some are refilled": 4} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env, ctx := meshtest.New(t), t.Context()
			env.Relay(outbox.RelayConfig{})
			env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
			m, stopOwner := env.Handle(mesh.Handle(mesh.RawRoute(endpoints.TopicsConsumer, mesh.AnyType), ignoreEvent)) // without one, only 0.8 sends messages
			written, published := newStoredEndpoint(t, env, "orders"), newStoredEndpoint(t, env, endpoints.TopicsConsumer)
			check := written.check
			_, err := engine.Of(m).Topology.ChangeStreams(ctx, mesh.Topology{WebhookQueueDepth: depth}, nil)
			check(err)
			write := map[*tapEndpoint]func(n int) []string{
				written:   func(n int) []string { return writeOrders(env, n) },
				published: func(n int) []string { return publishOrders(t, env, n) },
			}
			want := map[*tapEndpoint][]string{}
			for e, consumer := range map[*tapEndpoint]string{written: "orders", published: endpoints.TopicsConsumer} {
				check(hookqueue.Of(m).Register(ctx, e.Subscription, []string{consumer}))
				router := e.storeTap(endpoints.RouterOf(consumer), consumer)
				id := write[e](1)[0]
				routed, err := router.Next()
				check(err)
				check(routed.DoubleAck(ctx))
				_, err = env.Pool.Exec(ctx, `update mesh.outbox set published_at = now() - interval '1 min' where id = $1`, id) // beyond a refill's margin
				check(err)
				want[e] = write[e](6)
			}
			stopOwner()
			meshtest.Await(t, "the owner to be removed", func() bool {
				return engine.Of(m).Registry.RemoveSubscription(ctx, endpoints.TopicsConsumer, meshtype.RemoveOptions{Forget: true}) == nil
			})
			written.forgetVersion()

			check(engine.Of(m).Topology.ApplyTopology(ctx, mesh.Topology{}))
			runEndpoints(t, env)
			serve(t, env)
			for e := range want {
				e.await(t, 1, want[e]...)
			}
			awaitNoBacklog(t, m)
			for e := range want {
				want[e] = append(want[e], write[e](1)...)
				e.await(t, 1, want[e]...)
				if got := e.received(); !slices.Equal(got, want[e]) {
					t.Errorf("got %v, want %v", got, want[e])
				}
			}
		})
	}
}

func TestUpgradeRefillsWhatARouterHasMissed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	e := newStoredEndpoint(t, env, "orders")
	e.storeTap(endpoints.RouterOf("orders"), "orders")
	ids := writeOrders(env, 3)
	e.trimFor(endpoints.RouterOf("orders"))
	ids = append(ids, writeOrders(env, 2)...)
	e.forgetVersion()
	if got := e.upgradeAndAwait(ids); got[len(got)-1] != ids[4] {
		t.Errorf("got %v, want to end on %s", got, ids[4])
	}
}

func TestUpgradeOfEndpointsCanBeInterruptedAndRepeated(t *testing.T) {
	t.Parallel()
	e := newTapEndpoint(t, 0)
	ids := writeOrders(e.env, 20)
	for _, attempt := range []string{`{"status":500}`, `{"status":200,"succeeded":true}`, `{"status":503}`} {
		_, err := e.m.JetStream().Publish(t.Context(), e.m.Names.AttemptSubject(e.Id), []byte(attempt))
		e.check(err)
	}
	for _, subject := range []string{hookstream.Of(e.m.Names).FailureSubject(e.Id), hookstream.Of(e.m.Names).QueueSubject(e.Id)} {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		_, err := e.env.NC.Subscribe(subject, func(*nats.Msg) { interrupt() })
		e.check(err)
		t.Logf("interrupted at %s: %v", subject, engine.Of(e.m).Topology.ApplyTopology(ctx, mesh.Topology{}))
	}
	e.check(engine.Of(e.m).Topology.ApplyTopology(t.Context(), mesh.Topology{}))
	e.forgetVersion()
	if got := e.upgradeAndAwait(ids); !slices.Equal(got, ids) {
		t.Errorf("got %v, want %v", got, ids)
	}
	failed, _, err := endpoints.Attempts{Mesh: e.m}.Search(t.Context(), endpoints.Query{Endpoint: e.Id, Failed: true}, 10, 0)
	if err != nil || len(failed) != 2 || failed[0].Status != 503 || failed[1].Status != 500 {
		t.Errorf("got the failed requests %+v and error %v, want 503 and 500", failed, err)
	}
}

func TestUpgradeThatFailsAlsoFailsAChangeOfStreams(t *testing.T) {
	t.Parallel()
	e := newTapEndpoint(t, 0)
	e.check(kv.Open(e.m.JetStream(), e.m.Names.FloorsBucket()).Set(t.Context(), floors.Queue.Key(e.Subscription), "not a queue"))
	if _, err := engine.Of(e.m).Topology.ChangeStreams(t.Context(), mesh.Topology{WebhookQueueDepth: 50}, nil); err == nil || !strings.Contains(err.Error(), e.Id) {
		t.Errorf("got error %v, want one that names the endpoint", err)
	}
}
