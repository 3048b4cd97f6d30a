//go:build full

package admin_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// tenantInTwoOutboxes returns two outboxes with n events of a tenant each, its token, and the path of its endpoint.
func tenantInTwoOutboxes(t *testing.T, n int) (shop, billing *server, token, path string) {
	t.Helper()
	servers, stopRelays := servedOutboxes(t, "shop", "billing")
	shop, billing, token = servers[0], servers[1], tenantToken(t, servers...)
	billing.awaitOutbox("shop", adminIs(client.OutboxAdminRunning))
	path = "/webhook-endpoints/" + as[client.WebhookEndpoint](shop, token, "POST", "/webhook-endpoints", publicEndpoint, 201).Id
	for i, s := range servers {
		stopRelays[i]() // a replay takes pending events too
		s.writeTenantEvents(n)
	}
	return shop, billing, token, path
}

func (s *server) writeTenantEvents(n int) {
	s.t.Helper()
	e := meshtest.Event("orders")
	e.Headers = map[string]string{"tenant": "acme"}
	s.env.Write(slices.Repeat([]mesh.Event{e}, n)...)
}

func TestKeyOfAnActionInAllOutboxesHoldsAtEveryServer(t *testing.T) {
	t.Parallel()
	shop, billing, token, path := tenantInTwoOutboxes(t, 1)
	for key, r := range map[string]struct{ token, path, body string }{
		"replay": {token, path + "/replay", `{"from":"2020-01-01T00:00:00Z"}`},
		"retry":  {shop.token, path + "/replay?outbox=*", `{"from":"2020-01-01T00:00:00Z","failedOnly":true}`},
		"erase":  {shop.token, "/erasures?outbox=*", `{"aggregateType":"customer","aggregateId":"C-1"}`},
	} {
		headers := []string{"Authorization: Bearer " + r.token, "Idempotency-Key: " + key}
		first := shop.ask("POST", base+r.path, r.body, headers...)
		if again := billing.ask("POST", base+r.path, r.body, headers...); first.status != 202 || again.String() != first.String() {
			t.Errorf("%s: got %s, then %s; want the same 202", key, first, again)
		}
	}
}

func TestRepeatFinishesAReplayThatMissedAnOutbox(t *testing.T) {
	t.Parallel()
	shop, billing, _, path := tenantInTwoOutboxes(t, 1)
	replay := func() client.Job {
		return decode[client.Job](t, shop.ask("POST", base+path+"/replay?outbox=*", `{"from":"2020-01-01T00:00:00Z"}`, "Idempotency-Key: k").body)
	}
	billing.stop()
	first := replay()
	if !first.Incomplete || first.Total != 1 {
		t.Fatalf("without billing: got %+v; want one event, and incomplete", first)
	}
	serve(t, billing.env, outboxNamed("billing"))
	meshtest.Await(t, "billing to answer", func() bool {
		return !decoded[client.BatchPreview](shop, "POST", path+"/replay?outbox=*", `{"from":"2020-01-01T00:00:00Z","dryRun":true}`).Incomplete
	})
	if again := replay(); again.Incomplete || again.Total != 2 || again.Id != first.Id {
		t.Errorf("got %+v; want both events, and job %s", again, first.Id)
	}
}

func TestReplayInAllOutboxesTakesEveryFormOfTime(t *testing.T) {
	t.Parallel()
	shop, _, token, path := tenantInTwoOutboxes(t, 1)
	if job := as[client.Job](shop, shop.token, "POST", path+"/replay?outbox=*", `{"from":"2020-01-01","failedOnly":true}`, 202); job.OtherJobs != nil {
		t.Errorf("got the other jobs %q; want one job for the dead letters", job.OtherJobs)
	}
	for _, from := range []string{"2020-01-01", "2020-01-01 08:00:00+01"} {
		if p := as[client.BatchPreview](shop, token, "POST", path+"/replay", `{"from":"`+from+`","dryRun":true}`, 200); p.Count != 2 {
			t.Errorf("%s: got %+v; want both events", from, p)
		}
	}
}

func TestTenantsReplayLimitCoversAllOutboxes(t *testing.T) {
	t.Parallel()
	shop, billing, token, path := tenantInTwoOutboxes(t, 2501)
	refused := func(when string) {
		for _, body := range []string{`{"from":"2020-01-01T00:00:00Z","dryRun":true}`, `{"from":"2020-01-01T00:00:00Z"}`} {
			if r := shop.ask("POST", base+path+"/replay", body, "Authorization: Bearer "+token); r.status != 422 || !strings.Contains(r.problem.Detail, "shorter time") {
				t.Errorf("%s, %s: got %s; want 422 with the remedy", when, body, r)
			}
		}
	}
	refused("too many together")
	billing.writeTenantEvents(2500)
	refused("too many in the other outbox")
	if jobs := decoded[client.JobPage](shop, "GET", "/jobs", "").Items; len(jobs) > 0 {
		t.Errorf("got %d jobs, want none", len(jobs))
	}
}

func TestOverviewOfAllOutboxesCountsEachFailedRowOnce(t *testing.T) {
	t.Parallel()
	servers, _ := servedOutboxes(t, "shop", "billing")
	servers[0].env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no"))
	}))
	for _, s := range servers {
		s.env.AwaitStatus(s.env.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusFailed)
		// Without an owner there is no failure record, as after a lost NATS store.
		decoded[client.EventDetail](s, "POST", "/events/"+s.env.Write(meshtest.Event("nobody"))[0].Row.ID+"/skip", `{"reason":"r"}`)
	}
	for _, s := range servers {
		meshtest.Await(t, "2 exhausted and 2 skipped events", func() bool {
			c := decoded[client.Overview](s, "GET", "/overview?outbox=*", "").Counts
			return c != nil && c.All.Exhausted == 2 && c.All.Skipped == 2
		})
	}
}
