//go:build full

package admin_test

import (
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestFullQueueHoldsUpNobodyAndIsRefilled(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	away, well, m := newCustomer(t), newCustomer(t), s.admin.Service.Mesh
	runQueues(t, env, m, 4)
	e := as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", away.endpoint(`,"tenant":"acme","eventTypes":["order.created"]`), 201)
	path := "/webhook-endpoints/" + e.Id
	as[client.WebhookEndpoint](s, s.token, "POST", path+"/disable", "", 200)
	other := as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", well.endpoint(`,"allTenants":true`), 201)
	var ids []string
	for i := range 7 {
		ids = append(ids, writeFor(env, "acme"))
		well.await(t, 1, ids[i])
	}
	foreign := writeFor(env, "globex")
	well.await(t, 1, foreign)
	meshtest.Await(t, "the events beyond the queue to count as waiting", func() bool {
		return as[client.WebhookEndpoint](s, s.token, "GET", path, "", 200).Waiting >= len(ids)
	})
	if got := promtest.Gather(t, s.admin.Collector())[`jetmesh_webhook_queue_waiting_events{subscription="`+e.Subscription+`"}`]; int(got) < len(ids) {
		t.Errorf("the metric counts %v events; want at least %d", got, len(ids))
	}
	if r := s.ask("POST", base+path+"/redeliver", `{"eventId":"`+ids[0]+`"}`); r.status != 503 {
		t.Errorf("redelivery to a full queue: got %s; want status 503", r)
	}
	if _, err := engine.Of(m).Topology.ChangeStreams(t.Context(), mesh.Topology{WebhookQueueDepth: 2}, nil); err == nil {
		t.Error("the stream was shrunk below what waits")
	}
	if _, err := engine.Of(m).Registry.EndSubscription(t.Context(), e.Subscription, meshtype.RemoveOptions{Forget: true}); err == nil || !strings.Contains(err.Error(), "jetmesh webhooks") {
		t.Errorf("ending a queue as a subscription: got %v; want an error that points to jetmesh webhooks", err)
	}
	as[client.WebhookEndpoint](s, s.token, "POST", path+"/enable", "", 200)
	away.await(t, 1, ids...)
	meshtest.Await(t, "the gap to close", func() bool { gaps, err := hookqueue.Of(m).Gaps(t.Context()); return err == nil && len(gaps) == 0 })
	if away.count(foreign) > 0 {
		t.Error("the refill sent another tenant's event")
	}
	for _, id := range []string{e.Id, other.Id} {
		as[client.WebhookEndpoint](s, s.token, "DELETE", "/webhook-endpoints/"+id, "", 200)
	}
	meshtest.Await(t, "queues and router to go", func() bool {
		s.admin.LookAtEndpoints(t.Context())
		queues, err := hookqueue.Of(m).List(t.Context())
		subs, err2 := engine.Of(m).Registry.Subscriptions(t.Context())
		return err == nil && err2 == nil && len(queues)+len(subs) == 0
	})
}
