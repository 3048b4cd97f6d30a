//go:build full

package admin_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/admin/client"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/natsx/hookstream"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook/endpoints"
)

// A tapEndpoint is an ordered endpoint with a tap and no queue, as release 0.8 has stored it.
type tapEndpoint struct {
	client.WebhookEndpoint
	*customer
	t   *testing.T
	env *meshtest.Env
	m   *mesh.Mesh
}

func newTapEndpoint(t *testing.T, depth int64) *tapEndpoint {
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	e := &tapEndpoint{customer: newCustomer(t), t: t, env: env, m: s.admin.Service.Mesh}
	e.WebhookEndpoint = as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", e.endpoint(`,"ordered":true`), 201)
	s.stop()
	_, err := e.m.ChangeStreams(t.Context(), mesh.Topology{WebhookQueueDepth: depth}, nil)
	e.check(err)
	e.check(e.m.RemoveSubscription(t.Context(), endpoints.RouterOf("orders"), mesh.RemoveOptions{Forget: true}))
	e.check(hookqueue.Of(e.m).Remove(t.Context(), e.Subscription))
	e.check(e.m.Place(t.Context(), mesh.Tap(e.Subscription, mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))))
	e.edit(func(stored *endpoints.Endpoint) { stored.QueuedAt = time.Time{} })
	e.forgetVersion()
	return e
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
	e.check(e.m.ApplyTopology(e.t.Context(), mesh.Topology{}))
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
	trim(t, e.m, "orders")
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
		e.check(outbox.Operator{DB: e.env.Pool, Mesh: e.m}.Redeliver(t.Context(), e.Subscription, id, outbox.Action{}))
	}
	e.upgradeAndAwait(ids)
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
		t.Logf("interrupted at %s: %v", subject, e.m.ApplyTopology(ctx, mesh.Topology{}))
	}
	e.check(e.m.ApplyTopology(t.Context(), mesh.Topology{}))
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
	e.edit(func(stored *endpoints.Endpoint) { stored.Consumers = []string{"not a name"} })
	if _, err := e.m.ChangeStreams(t.Context(), mesh.Topology{WebhookQueueDepth: 50}, nil); err == nil || !strings.Contains(err.Error(), e.Id) {
		t.Errorf("got error %v, want one that names the endpoint", err)
	}
}
