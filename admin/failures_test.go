//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// While a partner is down, everything counts that it costs: events that fail, those that a tap could not take, and those that wait for an
// endpoint that is disabled. Each number leads to its events.
func TestFailureGroupsCountRowsRecordsAndWhatIsHeld(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	made := s.ask("POST", base+"/webhook-endpoints", `{"name":"acme","url":"https://hooks.example.com/in","secret":"`+hookSecret+`","consumers":["orders"]}`)
	if made.status != 201 {
		t.Fatalf("got %v; want status 201", made)
	}
	if r := s.ask("POST", base+"/webhook-endpoints/"+decode[client.WebhookEndpoint](t, made.body).Id+"/disable", `{"reason":"they asked for it"}`); r.status != 200 {
		t.Fatalf("got %v; want status 200", r)
	}
	runEndpoints(t, env)
	down := func(d mesh.Delivery[[]byte]) error {
		return fmt.Errorf("order %s: no route to 10.0.0.%d", d.AggregateID, len(d.AggregateID))
	}
	fail := func(_ context.Context, d mesh.Delivery[[]byte]) error { return mesh.Permanent(down(d)) }
	later := func(_ context.Context, d mesh.Delivery[[]byte]) error { return mesh.Postpone(time.Hour, down(d)) }
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", "order.made"), fail), mesh.Handle(mesh.RawRoute("orders", "order.later"), later), mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), fail)))
	meshtest.Await(t, "the subscriptions", func() bool {
		list, err := engine.Of(m).Registry.Durables(t.Context())
		return err == nil && len(list) == 3
	})
	for i := range 12 {
		e := meshtest.Event("orders")
		e.Type = []string{"order.made", "order.later"}[i%2]
		e.AggregateID = fmt.Sprintf("O-%d", 1000+i)
		env.Write(e)
	}
	var list client.FailureGroupList
	seen := map[string]client.FailureGroup{}
	meshtest.Await(t, "all failures", func() bool {
		r := s.ask("GET", base+"/failure-groups", "")
		if r.status != 200 {
			t.Fatalf("got %v; want status 200", r)
		}
		list = decode[client.FailureGroupList](t, r.body)
		seen = map[string]client.FailureGroup{}
		total := 0
		for _, g := range list.Groups {
			seen[g.Consumer+" "+g.EventType+" "+string(g.Status)] = g
			total += g.Total
		}
		return total == 12+12+12 && list.Freshness.Complete
	})
	owner, postponed, tap := seen["orders order.made failed"], seen["orders order.later failed"], seen["audit-on-orders order.made failed"]
	if len(list.Groups) != 5 || owner.Exhausted != 6 || tap.Exhausted != 6 || tap.Handler != "audit" || postponed.Postponed != 6 || postponed.Retryable != 6 || postponed.NextRetryAt.IsZero() {
		t.Errorf("got groups %+v; want 5 groups, with 6 exhausted at the owner and at the tap, and 6 postponed", list.Groups)
	}
	for _, g := range list.Groups {
		if g.Status == "held" && (g.Total != 12 || g.ErrorCode != "webhook_disabled" || g.Consumer != "orders") || g.Status == "failed" && g.Error != "order *: no route to *" {
			t.Errorf("got group %+v; want 12 held events of orders with webhook_disabled, or a failed group with the error's pattern", g)
		}
	}

	for query, want := range map[string]int{
		"status=failed&fingerprint=" + owner.Fingerprint:                                             owner.Total,
		"status=failed&status=skipped&eventType=order.made&eventType=order.later&limit=200":          24,
		"exhausted=false&sort=failed":                                                                6,
		"exhausted=true&errorCode=" + owner.ErrorCode + "&consumer=orders&consumer=bills":            6,
		"failedFrom=2100-01-01T00:00:00Z":                                                            0,
		"status=pending&errorCode=" + owner.ErrorCode + "&failedFrom=2000-01-01T00:00:00Z&limit=200": 0,
	} {
		r := s.ask("GET", base+"/events?"+query, "")
		if page := decode[client.EventPage](t, r.body); r.status != 200 || len(page.Items) != want || page.NextCursor != "" {
			t.Errorf("%s: %d events, want %d: %s", query, len(page.Items), want, r)
		}
	}
	cursor := decode[client.EventPage](t, s.ask("GET", base+"/events?status=failed&limit=1", "").body).NextCursor
	for query, field := range map[string]string{
		"status=failed&status=lost":                  "status.1",
		"exhausted=yes":                              "exhausted",
		"exhausted=true&exhausted=false":             "exhausted",
		"fingerprint=abc":                            "fingerprint.0",
		"sort=latest":                                "sort",
		"errorCode=":                                 "errorCode.0",
		"status=skipped&cursor=" + cursor:            "cursor",
		"status=failed&sort=failed&cursor=" + cursor: "cursor",
	} {
		if r := s.ask("GET", base+"/events?"+query, ""); r.status != 422 || !r.names(field) {
			t.Errorf("%s: want 422 about %s, got %s", query, field, r)
		}
	}
	if r := s.ask("GET", base+"/failure-groups?eventType=order.made&eventType=order.later", ""); r.status != 422 || !r.names("eventType") {
		t.Errorf("a parameter that takes one value is given two: %s", r)
	}
	if _, _, err := operator.Schema((outbox.DefaultSchema)).FailureGroups(t.Context(), env.Pool, operator.GroupFilter{Consumer: "\x00"}); !errors.As(err, new(*mesh.FieldError)) {
		t.Errorf("NUL in a consumer's name: got %v; want a FieldError", err)
	}
}

// A failure group is replayed, skipped or marked as it was counted, and nothing beside it.
// The records of an outbox that had another source id are of the events in its table.
func TestFailuresUnderAFormerIDCountOnce(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no stock")) }))
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusFailed)
	groups := func() (list []client.FailureGroup) {
		t.Helper()
		meshtest.Await(t, "the failure records to be read", func() bool {
			r := decode[client.FailureGroupList](t, s.ask("GET", base+"/failure-groups", "").body)
			list = r.Groups
			return r.Freshness.Complete
		})
		return list
	}
	var former string
	if err := env.Pool.QueryRow(t.Context(), `select source_id::text from mesh.meta`).Scan(&former); err != nil {
		t.Fatal(err)
	}
	if _, err := env.Pool.Exec(t.Context(), `update mesh.meta set source_id = gen_random_uuid()`); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the record to count as another outbox's", func() bool { return len(groups()) == 2 })
	if _, err := env.Pool.Exec(t.Context(), `update mesh.meta set former_sources = array[$1::uuid]`, former); err != nil {
		t.Fatal(err)
	}
	if list := groups(); len(list) != 1 || list[0].Total != 1 || list[0].Subscription != "" {
		t.Errorf("got %+v; want one group of one event, without a subscription", list)
	}
}

func TestBatchesTakeAFailureGroup(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "bad" {
			return mesh.Permanent(errors.New("no such order"))
		}
		return mesh.RetryAfter(time.Hour, errors.New("the ledger is down"))
	}))
	for i := range 9 {
		e := meshtest.Event("orders")
		e.AggregateID = []string{"bad", "O-1", "O-2"}[i%3]
		env.Write(e)
	}
	env.AwaitCount(outbox.StatusFailed, 9)
	groups := map[string]client.FailureGroup{}
	for _, g := range as[client.FailureGroupList](s, s.token, "GET", "/failure-groups", "", 200).Groups {
		groups[g.Error] = g
	}
	bad, down := groups["no such order"], groups["the ledger is down"]
	if bad.Total != 3 || down.Total != 6 {
		t.Fatalf("got groups %+v; want Total 3, Total 6", groups)
	}
	for filter, want := range map[string]int{
		`{"fingerprint":"` + bad.Fingerprint + `"}`:                                                            3,
		`{"fingerprint":["` + bad.Fingerprint + `","` + down.Fingerprint + `"],"status":["failed","skipped"]}`: 9,
		`{"exhausted":false,"consumer":["orders","bills"]}`:                                                    6,
		`{"exhausted":true,"errorCode":["` + bad.ErrorCode + `"],"failedFrom":"2000-01-01T00:00:00Z"}`:         3,
		`{"failedFrom":"2100-01-01T00:00:00Z"}`:                                                                0,
	} {
		if p := as[client.BatchPreview](s, s.token, "POST", "/events/replay-batch", `{"dryRun":true,"filter":`+filter+`}`, 200); p.Count != want || p.Total != want {
			t.Errorf("%s: %+v, want %d", filter, p, want)
		}
	}
	for filter, field := range map[string]string{
		`{"fingerprint":"abc"}`:            "filter.fingerprint",
		`{"fingerprint":[]}`:               "filter.fingerprint",
		`{"status":"dispatched"}`:          "filter.status",
		`{"status":["failed","lost"]}`:     "filter.status.1",
		`{"consumer":7}`:                   "filter.consumer",
		`{"exhausted":"yes"}`:              "filter.exhausted",
		`{"errorCode":["down",""]}`:        "filter.errorCode.1",
		`{"failedFrom":"a week ago"}`:      "filter.failedFrom",
		`{"group":"` + "0123456789" + `"}`: "filter.group",
	} {
		if r := s.ask("POST", base+"/events/skip-batch", `{"dryRun":true,"filter":`+filter+`}`); r.status != 422 || !r.names(field) {
			t.Errorf("%s: want 422 about %s, got %s", filter, field, r)
		}
	}

	group := `{"filter":{"fingerprint":"` + bad.Fingerprint + `"}}`
	letters := as[client.BatchPreview](s, s.token, "POST", "/dead-letters/discard-batch", `{"dryRun":true,`+group[1:], 200)
	if others := as[client.BatchPreview](s, s.token, "POST", "/dead-letters/replay-batch", `{"dryRun":true,"filter":{"fingerprint":["`+down.Fingerprint+`"]}}`, 200); letters.Total != 3 || others.Total != 0 {
		t.Errorf("dead letters of the group: %+v, of the other: %+v", letters, others)
	}
	for i, path := range []string{"/events/skip-batch", "/events/replay-batch"} {
		job := as[client.Job](s, s.token, "POST", path, group, 202)
		if j := s.awaitJob(s.token, job.Id, ended); j.Total != 3 || j.Replayed != 3 {
			t.Errorf("%s: got %+v; want Total 3, Replayed 3", path, j)
		}
		if i == 0 {
			env.AwaitCount(outbox.StatusSkipped, 3)
			group = `{"filter":{"status":"skipped","fingerprint":"` + bad.Fingerprint + `"}}`
		}
	}
	env.AwaitCount(outbox.StatusFailed, 9)
	job := as[client.Job](s, s.token, "POST", "/events/dispatch-batch", `{"filter":{"exhausted":false}}`, 202)
	if j := s.awaitJob(s.token, job.Id, ended); j.Replayed != 6 {
		t.Errorf("got %+v; want Replayed 6", j)
	}
	env.AwaitCount(outbox.StatusFailed, 3)
}
