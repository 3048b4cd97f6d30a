//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func rejectWith503(context.Context, mesh.Delivery[[]byte]) error {
	return mesh.Permanent(errors.New("secret account: status 503"))
}

// Two servers store the same failures, and a third one has seen none of them.
func TestFailedAgainOutlivesLaterDecisions(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	const n = 520 // more than one part of the stored list
	env := meshtest.New(t)
	one, other := serve(t, env), serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), rejectWith503))
	events := make([]mesh.Event, n)
	for i := range events {
		events[i] = meshtest.Event("orders")
	}
	env.Write(events...)
	env.AwaitCount(outbox.StatusFailed, n)
	job := as[client.Job](one, one.token, "POST", "/events/replay-batch", `{"filter":{"variant":"503"}}`, 202)
	for _, s := range []*server{one, other} {
		s.awaitJob(s.token, job.Id, func(j client.Job) bool { return ended(j) && j.FailedAgainTotal == n && j.Pending == 0 })
	}
	env.AwaitCount(outbox.StatusFailed, n)
	as[client.Job](one, one.token, "POST", "/events/skip-batch", `{"filter":{"errorText":"ACCOUNT"}}`, 202)
	env.AwaitCount(outbox.StatusSkipped, n)

	later := serve(t, env)
	if j := as[client.Job](later, later.token, "GET", "/jobs/"+job.Id, "", 200); j.FailedAgainTotal != n || j.Selection != "variant 503" {
		t.Errorf("got job %+v; want FailedAgainTotal %v, Selection \"variant 503\"", j, n)
	}
	listed := map[string]bool{}
	for query := ""; ; {
		page := as[client.FailedAgainPage](later, later.token, "GET", "/jobs/"+job.Id+"/failed-again?limit=200"+query, "", 200)
		for _, item := range page.Items {
			listed[item.EventId] = true
		}
		query = "&cursor=" + page.NextCursor
		if page.NextCursor == "" {
			break
		}
	}
	if len(listed) != n {
		t.Errorf("%d events are listed; want %d", len(listed), n)
	}
	blind := as[client.FailedAgainPage](later, later.newToken("jobs", "outbox:job:view"), "GET", "/jobs/"+job.Id+"/failed-again", "", 200)
	if item := blind.Items[0]; item.Type != "" || item.ErrorMessage != "" {
		t.Errorf("a token that may not view events sees %+v", item)
	}
}

func TestErrorsAreSearchedOnlyByTokensThatMayReadThem(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Write(meshtest.Event("orders"), meshtest.Event(command.BridgeConsumer))
	if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set status = 'failed', tracked_status = 'failed', error_code = 'error', error_message = 'account 17: status 503'`); err != nil {
		t.Fatal(err)
	}
	viewer := s.newToken("viewer", "outbox:event:view")
	for token, want := range map[string]int{s.token: 2, viewer: 1} {
		events := as[client.EventPage](s, token, "GET", "/events?errorText=account+17", "", 200).Items
		groups := as[client.FailureGroupList](s, token, "GET", "/failure-groups?errorText=account+17", "", 200).Groups
		samples := 0
		for _, g := range as[client.FailureGroupList](s, token, "GET", "/failure-groups", "", 200).Groups {
			if g.SampleError+(*g.Variants)[0].SampleError != "" {
				samples++
			}
		}
		if len(events) != want || len(groups) != want || samples != want {
			t.Errorf("%d events, %d groups and %d samples, want %d of each", len(events), len(groups), samples, want)
		}
	}
	skipper := s.newToken("skipper", "outbox:event:skip")
	if r := s.ask("POST", base+"/events/skip-batch", `{"dryRun":true,"filter":{"errorText":"17"}}`, "Authorization: Bearer "+skipper); r.status != 403 {
		t.Errorf("a token that may not view events searches them: %s", r)
	}
	for _, filter := range []string{`"errorText":""`, `"variant":""`, `"variant":[]`, `"variant":"5xx"`} {
		if r := s.ask("POST", base+"/events/skip-batch", `{"filter":{"consumer":"orders",`+filter+`}}`); r.status != 422 {
			t.Errorf("%s: got %s; want status 422", filter, r)
		}
	}
}

func TestAuditLogIsFilteredByTimeAndNamesTargets(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	m := s.admin.Service.Mesh
	began := time.Now().UTC().Add(-30 * time.Minute).Truncate(time.Second)
	for i := range 600 { // previews, as releases before 0.3 recorded them
		data, _ := json.Marshal(client.AuditEntry{At: began.Add(time.Duration(i) * time.Second), Action: "replayEvents", Outcome: "ok", Status: 200, RequestId: fmt.Sprint(i)})
		if _, err := m.JetStream().Publish(t.Context(), m.Names.AuditSubject("nobody", "ok"), data); err != nil {
			t.Fatal(err)
		}
	}
	at := func(d time.Duration) string { return url.QueryEscape(began.Add(d).Format(time.RFC3339)) }
	for query, want := range map[string]int{
		"from=" + at(10*time.Second) + "&to=" + at(20*time.Second): 10, "to=" + at(-48*time.Hour): 0, "from=" + at(48*time.Hour): 0,
	} {
		page := as[client.AuditPage](s, s.token, "GET", "/audit?"+query, "", 200)
		if len(page.Items) != want || page.NextCursor != "" || want > 0 && !page.Items[0].DryRun {
			t.Errorf("%s: %+v, want %d previews", query, page, want)
		}
	}
	if r := s.ask("GET", base+"/audit?from="+at(time.Second)+"&to="+at(0), ""); !r.names("from") {
		t.Errorf("an empty period: got %s; want an error for the field from", r)
	}

	e := env.Write(meshtest.Event("orders"))[0].Row
	as[client.BatchPreview](s, s.token, "POST", "/events/skip-batch", `{"dryRun":true,"ids":["`+e.ID+`"]}`, 200)
	as[client.EventDetail](s, s.token, "POST", "/events/"+e.ID+"/skip", `{}`, 200)
	for token, want := range map[string]string{s.token: e.Type + " of " + e.AggregateType + " " + e.AggregateID, s.newToken("auditor", "outbox:audit:view"): ""} {
		if items := as[client.AuditPage](s, token, "GET", "/audit?actor=root", "", 200).Items; len(items) != 1 || items[0].TargetName != want {
			t.Errorf("entries %+v, want one with the name %q", items, want)
		}
	}
}

func TestCommandsThatFailedAgainStayListed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	m := s.admin.Service.Mesh
	var fixed atomic.Bool
	x := command.NewExecutor(m, command.ExecutorConfig{})
	x.Handle(command.OnRaw("bank", "refund", func(_ context.Context, d command.Delivery[[]byte]) error {
		if d.AggregateID == "good" && fixed.Load() {
			return nil
		}
		return mesh.Permanent(errors.New("closed"))
	}))
	env.Run("executor", x.Run)
	ids := map[string]string{}
	for _, name := range []string{"good", "bad"} {
		e, err := command.Commands{Mesh: m}.Enqueue(t.Context(), command.Command{Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: name, IdempotencyKey: name, Payload: []byte(`{}`)})
		if err != nil {
			t.Fatal(err)
		}
		ids[name] = e.Command.ID
		meshtest.Await(t, "the command to fail", func() bool {
			c, _, _ := command.Commands{Mesh: m}.Get(t.Context(), e.Command.ID)
			return c.Status == command.StatusFailed
		})
	}
	fixed.Store(true)
	job := as[client.Job](s, s.token, "POST", "/compensation-commands/replay-batch", fmt.Sprintf(`{"ids":[%q,%q]}`, ids["good"], ids["bad"]), 202)
	s.awaitJob(s.token, job.Id, func(j client.Job) bool { return ended(j) && j.FailedAgainTotal == 1 && j.Pending == 0 })
	as[client.Command](s, s.token, "POST", "/compensation-commands/"+ids["bad"]+"/skip", `{"reason":"paid by hand"}`, 200)

	later := serve(t, env)
	items := as[client.FailedAgainPage](later, later.token, "GET", "/jobs/"+job.Id+"/failed-again", "", 200).Items
	if len(items) != 1 || items[0].CommandId != ids["bad"] || items[0].Status != command.StatusSkipped {
		t.Errorf("failed again: got %+v; want only the skipped command %s", items, ids["bad"])
	}
}

func TestTraceFindsScheduledEventsByAnyTraceID(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	e := meshtest.Event("mail")
	e.TraceID = "checkout-17"
	e.NotBefore = time.Now().Add(time.Hour)
	id := env.Write(e)[0].Row.ID
	if items := as[client.Trace](s, s.token, "GET", "/trace/checkout-17", "", 200).Items; len(items) != 1 || items[0].EventId != id {
		t.Errorf("got trace %+v; want one item, for event %s", items, id)
	}
}
