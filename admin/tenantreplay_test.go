package admin_test

import (
	"context"
	"net"
	"slices"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestTenantRunsOneReplayAtATime(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	servers := []*server{serveWithoutJobs(t, env), serveWithoutJobs(t, env)}
	s, token := servers[0], tenantToken(t, servers...)
	path := "/webhook-endpoints/" + as[client.WebhookEndpoint](s, token, "POST", "/webhook-endpoints", publicEndpoint, 201).Id + "/replay"
	for range 5 {
		if got := postAtOnce(servers, 12, token, path, `{"from":"2020-01-01T00:00:00Z"}`); got[202] != 1 || got[429] != 11 {
			t.Fatalf("12 replays at once: got %v; want one 202 and 11 times 429", got)
		}
		running := as[client.JobPage](s, s.token, "GET", "/jobs", "", 200).Items[0]
		as[client.Job](s, token, "POST", "/jobs/"+running.Id+"/cancel", "", 200)
	}
}

// serveWithoutJobs leaves every job unfinished.
func serveWithoutJobs(t *testing.T, env *meshtest.Env, change ...func(*admin.Config)) *server {
	s := serve(t, env, change...)
	s.stop()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	env.Run("tokens", s.admin.Service.Tokens.Run)
	env.Run("admin's socket", func(ctx context.Context) error { return s.admin.Serve(ctx, l) })
	s.base = "http://" + l.Addr().String()
	return s
}

func TestTenantReachesTheEventsOfAllOutboxes(t *testing.T) {
	t.Parallel()
	servers, _ := servedOutboxes(t, "shop", "billing")
	shop, billing, token := servers[0], servers[1], tenantToken(t, servers...)
	path := "/webhook-endpoints/" + as[client.WebhookEndpoint](shop, token, "POST", "/webhook-endpoints", publicEndpoint, 201).Id
	var id string
	for _, s := range servers {
		event := meshtest.Event("orders")
		event.Headers = map[string]string{"tenant": "acme"}
		id = s.env.AwaitStatus(s.env.Write(event)[0].Row.ID, outbox.StatusDispatched).ID
	}
	const all = `{"from":"2020-01-01T00:00:00Z","dryRun":true}`
	if p := as[client.BatchPreview](shop, token, "POST", path+"/replay", all, 200); p.Count != 2 || p.Incomplete || p.OtherOutboxes != nil {
		t.Errorf("got %+v, want both events, and no outbox's name", p)
	}
	if p := as[client.BatchPreview](shop, shop.token, "POST", path+"/replay", all, 200); p.Count != 1 || !slices.Equal(p.OtherOutboxes, []string{"billing"}) {
		t.Errorf("an operator got %+v, want one event, and billing", p)
	}
	as[client.WebhookRedelivered](shop, token, "POST", path+"/redeliver", `{"eventId":"`+id+`"}`, 200)
	if j := as[client.Job](shop, token, "POST", path+"/replay", `{"from":"2020-01-01T00:00:00Z"}`, 202); j.Total != 2 {
		t.Errorf("got %+v, want both events", j)
	}
	billing.stop()
	if p := as[client.BatchPreview](shop, token, "POST", path+"/replay", all, 200); p.Count != 1 || !p.Incomplete {
		t.Errorf("without billing: got %+v, want one event, and incomplete", p)
	}
}
