//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// A saga dies, is listed, shown and traced; it is replayed at the version that was seen, and what its state forbids is refused; a step
// is skipped. Who did it is in the audit log.
func TestSagas(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	shop := env.Shop()
	const sagas = base + "/sagas"
	trace := "4bf92f3577b34da6a3ce929d0e0e4736"
	id := shop.Sell(mesh.WithTraceID(t.Context(), trace), "place-order")
	other := shop.Sell(t.Context(), "refund")
	path := sagas + "/" + id

	viewer := "Authorization: Bearer " + s.newToken("viewer", "outbox:saga:view")
	if r := s.ask("POST", path+"/replay", "", viewer); !r.is(403, "permission_denied") {
		t.Errorf("without the permission: got %s; want 403 permission_denied", r)
	}
	if stats := shop.Pass(t.Context()); stats.Dead != 2 {
		t.Fatalf("got %+v; want Dead 2", stats)
	}
	for query, want := range map[string]int{"": 2, "?outcome=dead": 2, "?outcome=committed": 0, "?name=refund": 1, "?traceId=" + trace: 1, "?createdTo=2001-01-01T00:00:00Z": 0} {
		var page client.SagaPage
		if r := s.ask("GET", sagas+query, "", viewer); r.status != 200 || json.Unmarshal(r.body, &page) != nil || len(page.Items) != want {
			t.Errorf("%q: got %s; want status 200 and %d sagas", query, r, want)
		}
	}
	meshtest.Await(t, "the overview to tell of them", func() bool {
		causes := answer[client.Overview](t, s.ask("GET", base+"/overview", "")).Causes
		return len(causes) == 1 && causes[0].Code == client.SagasDead && causes[0].Count == 2 && causes[0].SagaId != "" && causes[0].Error != "" && !causes[0].Since.IsZero()
	})
	for query, field := range map[string]string{"?outcome=lost": "outcome", "?limit=201": "limit", "?cursor=x": "cursor", "?status=dead": "status"} {
		if r := s.ask("GET", sagas+query, "", viewer); r.status != 422 || !r.names(field) {
			t.Errorf("%q: got %s; want status 422, an error for the field %s", query, r, field)
		}
	}
	var first, second client.SagaPage
	r := s.ask("GET", sagas+"?limit=1", "", viewer)
	_ = json.Unmarshal(r.body, &first)
	r = s.ask("GET", sagas+"?limit=1&cursor="+first.NextCursor, "", viewer)
	_ = json.Unmarshal(r.body, &second)
	if len(first.Items) != 1 || len(second.Items) != 1 || first.Items[0].Id != other || second.Items[0].Id != id || second.NextCursor != "" {
		t.Errorf("got pages %+v, %+v; want 1 Items, 1 Items, Items[0].Id %v, Items[0].Id %v, NextCursor \"\"", first, second, other, id)
	}

	got := s.ask("GET", path, "", viewer)
	var d client.SagaDetail
	if err := json.Unmarshal(got.body, &d); err != nil || d.Outcome != "dead" || d.Attempts != saga.MaxPasses || d.StepCount != 2 || len(d.Steps) != 2 || d.TraceId != trace || d.Cause == "" {
		t.Fatalf("got %s (%v); want Outcome \"dead\", Attempts %v, StepCount 2, 2 Steps, TraceId %v, non-empty Cause", got, err, saga.MaxPasses, trace)
	}
	for i, want := range []struct {
		code     string
		answered bool
	}{{"reserve-stock", true}, {"charge-card", false}} {
		if step := d.Steps[i]; step.Step != i+1 || step.Code != want.code || step.State != "DEAD" || step.Answered != want.answered || step.Attempts < saga.MaxPasses || !strings.Contains(step.Error, "closed") {
			t.Errorf("got %+v; want step %d, %s, to be DEAD after all passes, with its error and Answered %v", step, i+1, want.code, want.answered)
		}
	}
	var told client.Trace
	if r := s.ask("GET", base+"/trace/"+trace, ""); r.status != 200 || json.Unmarshal(r.body, &told) != nil {
		t.Fatalf("got %s; want status 200, a JSON body", r)
	}
	var kinds []string
	for _, it := range told.Items {
		if it.SagaId == id {
			kinds = append(kinds, string(it.Kind)+" "+it.Status)
		}
	}
	if want := "saga running|saga-step PENDING|saga-step PENDING|saga-step DEAD|saga-step DEAD|settled dead"; strings.Join(kinds, "|") != want {
		t.Errorf("traced %v; want %s", kinds, want)
	}
	// The event that tells of the death belongs to the saga, and to its trace.
	if !strings.Contains(string(s.ask("GET", base+"/trace/"+id, "").body), "mesh.saga.dead") {
		t.Error("the trace of the saga's id lacks its event")
	}

	match := "If-Match: " + got.header.Get("ETag")
	replayed := s.ask("POST", path+"/replay", `{"reason":"mended"}`, match, "Idempotency-Key: once")
	again := s.ask("POST", path+"/replay", `{"reason":"mended"}`, match, "Idempotency-Key: once")
	if err := json.Unmarshal(replayed.body, &d); err != nil || replayed.status != 200 || d.Outcome != "aborting" || d.Attempts != 0 || string(again.body) != string(replayed.body) {
		t.Errorf("%s, again %s; want status 200 twice with the same body, outcome aborting and 0 attempts", replayed, again)
	}
	for _, r := range []reply{s.ask("POST", path+"/replay", "", match), s.ask("POST", path+"/skip-step", `{"step":2}`, match)} {
		if !r.is(412, "precondition_failed") {
			t.Errorf("at an old version: got %s; want 412 precondition_failed", r)
		}
	}
	shop.Mend()
	if stats := shop.Pass(t.Context()); stats.Compensated != 1 {
		t.Errorf("got %+v; want Compensated 1", stats)
	}
	for _, r := range []reply{s.ask("POST", path+"/replay", ""), s.ask("POST", path+"/skip-step", `{"step":1}`)} {
		if !r.is(409, "illegal_transition") || r.problem.CurrentStatus != "compensated" {
			t.Errorf("of one that is undone: %s", r)
		}
	}

	path = sagas + "/" + other
	for body, field := range map[string]string{`{}`: "step", `{"step":0}`: "step", `{"step":"1"}`: "step", `{"step":1,"why":"x"}`: "why"} {
		if r := s.ask("POST", path+"/skip-step", body); r.status != 422 || !r.names(field) {
			t.Errorf("%s: got %s; want status 422, an error for the field %s", body, r, field)
		}
	}
	if r := s.ask("POST", path+"/skip-step", `{"step":3}`); !r.is(404, "not_found") {
		t.Errorf("no such step: got %s; want 404 not_found", r)
	}
	for step, outcome := range []string{"dead", "compensated"} {
		r := s.ask("POST", path+"/skip-step", `{"step":`+string(rune('1'+step))+`,"reason":"refunded by hand"}`)
		if err := json.Unmarshal(r.body, &d); err != nil || r.status != 200 || string(d.Outcome) != outcome || d.Steps[step].State != "SKIPPED" || !strings.Contains(d.Steps[step].Error, "skipped by root: refunded by hand") {
			t.Errorf("step %d: got %s; want status 200, Outcome %v, Steps[step].State \"SKIPPED\", Steps[step].Error with \"skipped by root: refunded by hand\"", step+1, r, outcome)
		}
	}
	for _, r := range []reply{s.ask("GET", sagas+"/x", ""), s.ask("POST", sagas+"/01a2300f-05a4-751e-8595-b00ae657b56f/replay", "")} {
		if !r.is(404, "not_found") {
			t.Errorf("no such saga: got %s; want 404 not_found", r)
		}
	}
	seen := map[string]bool{}
	for _, e := range s.audit("").Items {
		seen[e.Action+" "+string(e.Outcome)+" "+e.Target] = true
	}
	for _, want := range []string{"replaySaga ok " + id, "replaySaga refused " + id, "skipSagaStep ok " + other, "skipSagaStep refused " + id} {
		if !seen[want] {
			t.Errorf("the audit log lacks %s: %v", want, seen)
		}
	}
}

// A saga that dies stays as it is, is handed to whoever handles mesh.saga.dead, and told to a rule's receivers once, by whichever of two
// admin servers sees it. Replayed in vain it dies another death; replayed when its cause is mended it is undone.
//
//test:slow
func TestDeathOfASagaIsToldAndMended(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	serve(t, env)
	shop := env.Shop()
	env.Relay(outbox.RelayConfig{})
	events := make(chan saga.DeadEvent, 100)
	m, _ := env.Handle(mesh.Handle(mesh.Route[saga.DeadEvent]{Consumer: saga.DefaultDeadConsumer, Type: saga.DeadEventType}, func(_ context.Context, d mesh.Delivery[saga.DeadEvent]) error {
		events <- d.Data
		return nil
	}))
	if r := s.ask("POST", base+"/notification-rules", `{"name":"sagas","enabled":true,"source":"saga.dead","receivers":[{"kind":"subject"}]}`); r.status != 201 {
		t.Fatalf("got %v; want status 201", r)
	}
	notifications := make(chan *nats.Msg, 100)
	sub, err := env.NC.ChanSubscribe(m.Names.NotificationSubject("saga.dead"), notifications)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Unsubscribe() }()
	toldUpTo := func() (at time.Time) {
		stream, err := m.JetStream().Stream(t.Context(), "KV_"+m.Names.AdminBucket())
		if err != nil {
			t.Fatal(err)
		}
		msg, err := stream.GetLastMsgForSubject(t.Context(), "$KV."+m.Names.AdminBucket()+".saga-deaths.*")
		if err == nil {
			err = json.Unmarshal(msg.Data, &at)
		}
		if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
			t.Fatal(err)
		}
		return at
	}
	meshtest.Await(t, "the servers to have noted where they begin", func() bool { return !toldUpTo().IsZero() })
	// Another database's admin server is further ahead, which must hide no death in this one.
	ahead, _ := json.Marshal(time.Now().Add(time.Hour))
	if _, err := m.JetStream().Publish(t.Context(), "$KV."+m.Names.AdminBucket()+".saga-deaths", ahead); err != nil {
		t.Fatal(err)
	}

	told, handled := map[string]int{}, map[string]int{}
	await := func(deaths int) {
		t.Helper()
		for range deaths {
			n := struct{ Source, BusinessID, Type, ErrorCode, TraceID string }{}
			if err := json.Unmarshal(receive(t, "notification", notifications).Data, &n); err != nil || n.Source != "saga.dead" || n.Type != "place-order" || n.ErrorCode != "saga_dead" || n.TraceID == "" {
				t.Errorf("got %+v, %v; want Source \"saga.dead\", Type \"place-order\", ErrorCode \"saga_dead\", non-empty TraceID", n, err)
			}
			told[n.BusinessID]++
			d := receive(t, "event", events)
			if d.Name != "place-order" || d.Attempts != saga.MaxPasses || d.Cause == "" || len(d.Steps) != 2 || !strings.Contains(d.Steps[0].Error, "closed") {
				t.Errorf("got %+v; want Name \"place-order\", Attempts %v, non-empty Cause, 2 Steps, Steps[0].Error with \"closed\"", d, saga.MaxPasses)
			}
			handled[d.ID]++
		}
	}
	want := map[string]int{}
	var id string
	for range 3 {
		id = shop.Sell(t.Context(), "place-order")
		want[id] = 1
	}
	shop.Pass(t.Context())
	await(3)
	state := func() (d client.SagaDetail) {
		t.Helper()
		if r := s.ask("GET", base+"/sagas/"+id, ""); r.status != 200 || json.Unmarshal(r.body, &d) != nil {
			t.Fatalf("got %v; want status 200, a JSON body", r)
		}
		return d
	}
	replay := func() {
		t.Helper()
		if r := s.ask("POST", base+"/sagas/"+id+"/replay", ""); r.status != 200 {
			t.Fatalf("got %v; want status 200", r)
		}
		shop.Pass(t.Context())
	}
	replay()
	want[id] = 2
	await(1)
	if !maps.Equal(told, want) || !maps.Equal(handled, want) {
		t.Errorf("told of %v, handled %v, want %v", told, handled, want)
	}
	// Past the last death, so that none is told of again when its dedupe window ends.
	died := state()
	if died.Outcome != "dead" || died.Steps[0].State != "DEAD" {
		t.Errorf("got %+v; want Outcome \"dead\", Steps[0].State \"DEAD\"", died)
	}
	meshtest.Await(t, "the servers to be past the last death", func() bool { return toldUpTo().After(died.SettledAt) })
	shop.Mend()
	replay()
	if d := state(); d.Outcome != "compensated" {
		t.Errorf("mended and replayed: got %+v; want Outcome \"compensated\"", d)
	}
	if len(notifications) > 0 || len(events) > 0 {
		t.Errorf("%d notifications and %d events too many", len(notifications), len(events))
	}
}

func receive[T any](t *testing.T, what string, from <-chan T) (got T) {
	t.Helper()
	select {
	case got = <-from:
	case <-time.After(meshtest.Patience):
		t.Fatalf("no %s came", what)
	}
	return got
}
