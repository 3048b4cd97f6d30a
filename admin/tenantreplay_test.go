package admin_test

import (
	"context"
	"net"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/above/testkit/meshtest"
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
func serveWithoutJobs(t *testing.T, env *meshtest.Env) *server {
	s := serve(t, env)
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
