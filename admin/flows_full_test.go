//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/flowshop"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func TestFlowsAreListedShownAndTraced(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	s := serve(t, env)
	done, dead, waiting := shop.Done("O-1"), shop.Dead("O-2"), shop.Waiting("O-3")
	for query, want := range map[string][]string{
		"": {waiting, dead, done}, "?state=dead": {dead}, "?state=overdue": nil, "?state=stalled": nil, "?aggregateId=O-1": {done},
		"?name=other": nil, "?name=ship-order&limit=1&cursor=" + waiting: {dead},
	} {
		var got []string
		for _, f := range answer[client.FlowPage](t, s.ask("GET", flowsPath+query, "")).Items {
			got = append(got, f.Id)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: got %v; want %v", query, got, want)
		}
	}
	for query, field := range map[string]string{"?state=lost": "state", "?cursor=x": "cursor"} {
		if r := s.ask("GET", flowsPath+query, ""); r.status != 422 || !r.names(field) {
			t.Errorf("%q: got %s; want 422 for %s", query, r, field)
		}
	}
	if r := s.ask("GET", flowsPath+"/O-1", ""); !r.is(404, "not_found") {
		t.Errorf("got %s; want 404 for an id that is no UUID", r)
	}
	w := answer[client.FlowDetail](t, s.ask("GET", flowsPath+"/"+waiting, ""))
	if w.Step != "payment.collect" || !w.DueAt.After(w.Since) || w.Steps[0].Status != "done" || !slices.Equal(w.Actions, []string{"retry", "undo"}) {
		t.Errorf("got %+v; want a flow that waits for payment.collect, and can be retried or undone", w)
	}
	d := answer[client.FlowDetail](t, s.ask("GET", flowsPath+"/"+dead, ""))
	if d.Cause != "payment.collect was refused: no funds" || d.Problem != "undo_refused" || !strings.Contains(string(d.Payload), flowshop.Card) {
		t.Errorf("got %+v; want the cause, the problem and the data", d)
	}

	const story = "running asked replied asked refused undo_asked dead"
	request := answer[client.EventPage](t, s.ask("GET", base+"/events?aggregateId=O-2&consumer=payments", "")).Items[0].Id
	for _, id := range []string{dead, "O-2", d.TraceId, request} {
		var got []string
		for _, it := range answer[client.Trace](t, s.ask("GET", base+"/trace/"+id, "")).Items {
			if it.SagaId == dead && it.Details["flow"] == true {
				got = append(got, it.Status)
			}
		}
		if strings.Join(got, " ") != story {
			t.Errorf("trace %s: got %v; want %s", id, got, story)
		}
	}
	if r := s.ask("GET", base+"/trace/"+dead+"/tree", ""); !strings.Contains(string(r.body), "stock.release") {
		t.Errorf("got %s; want the flow's requests in the tree of its id", r)
	}
}

func TestOperatorsActOnFlows(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	s := serve(t, env)
	retried, skipped, resolved, undone := shop.Dead("O-1"), shop.Dead("O-2"), shop.Dead("O-3"), shop.Waiting("O-4")
	const why = `{"reason":"ticket 7"}`
	for _, body := range []string{`{}`, `{"reason":" "}`} {
		if r := s.ask("POST", flowsPath+"/"+resolved+"/resolve", body); r.status != 422 || !r.names("reason") {
			t.Errorf("%s: got %s; want 422 for reason", body, r)
		}
	}
	if r := s.ask("POST", flowsPath+"/"+undone+"/resolve", why); !r.is(409, "illegal_transition") || r.problem.CurrentStatus != "running" {
		t.Errorf("got %s; want 409 for a running flow", r)
	}
	if r := s.ask("POST", flowsPath+"/"+undone+"/undo", why, `If-Match: "1"`); !r.is(412, "precondition_failed") {
		t.Errorf("got %s; want 412 for an old version", r)
	}
	for _, c := range []struct{ id, path, action, entry, state string }{
		{skipped, "skip-undo", "skipFlowUndo", "root skipped the undo of stock.reserve", "undone"},
		{resolved, "resolve", "resolveFlow", "root resolved the flow", "resolved"},
		{retried, "retry", "retryFlow", "root retried stock.reserve", "undone"},
		{undone, "undo", "undoFlow", "root undid the flow", "undone"},
	} {
		if c.path == "retry" {
			shop.Mend()
		}
		path := flowsPath + "/" + c.id
		r := s.ask("POST", path+"/"+c.path, why, "If-Match: "+s.ask("GET", path, "").header.Get("ETag"))
		if r.status != 200 || !strings.Contains(string(r.body), c.entry+": ticket 7") {
			t.Fatalf("%s: got %s; want 200 with %q and the reason", c.path, r, c.entry)
		}
		shop.Await(c.id, c.state)
		if !slices.ContainsFunc(s.audit("").Items, func(e client.AuditEntry) bool {
			return e.Action == c.action && e.Target == c.id && e.Outcome == "ok" && e.Reason == "ticket 7" && strings.HasPrefix(e.TargetName, "ship-order of order O-")
		}) {
			t.Errorf("the audit log lacks %s", c.action)
		}
	}
}

//test:slow
func TestEachDeathOfAFlowIsNotified(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	s := serve(t, env)
	serve(t, env)
	if r := s.ask("POST", base+"/notification-rules", `{"name":"sagas","enabled":true,"source":"saga.dead","receivers":[{"kind":"subject"}]}`); r.status != 201 {
		t.Fatalf("got %v; want status 201", r)
	}
	notifications := make(chan *nats.Msg, 100)
	sub, err := env.NC.ChanSubscribe(s.admin.Service.Mesh.Names.NotificationSubject("saga.dead"), notifications)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Unsubscribe() }()
	id := shop.Dead("O-1")
	next := func() (n notify.Notification) {
		if err := json.Unmarshal(receive(t, "notification", notifications).Data, &n); err != nil || n.BusinessID != id || n.ErrorCode != "flow_dead" || n.AggregateID != "O-1" {
			t.Errorf("got %+v, %v; want flow_dead for %s", n, err, id)
		}
		return n
	}
	first := next()
	s.ask("POST", flowsPath+"/"+id+"/retry", "")
	if second := next(); !second.At.After(first.At) {
		t.Errorf("got a notification of %v again; want one of the second death", second.At)
	}
}

func TestEraseReachesFlows(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	s := serve(t, env)
	done, dead, other := shop.Done("O-1"), shop.Dead("O-2"), shop.Done("O-3")
	meshtest.Await(t, "all events to be handled", func() bool { return env.Count(outbox.StatusPending)+env.Count(outbox.StatusDispatching) == 0 })
	hasCard := func(id string) (has bool) {
		if err := env.Pool.QueryRow(t.Context(), `select strpos(f::text, $2) > 0 from mesh.flow f where id = $1`, id, flowshop.Card).Scan(&has); err != nil {
			t.Fatal(err)
		}
		return has
	}
	eraser := admin.Eraser{DB: env.Pool, Mesh: s.admin.Service.Mesh, By: "privacy"}
	report, err := eraser.Erase(t.Context(), "customer", "O-3")
	if err != nil || !hasCard(other) || !slices.Contains(report.NotReached, "flow ship-order with the same id, whose aggregate type is order") {
		t.Errorf("got %+v, %v; want the flow of another aggregate type kept and named", report, err)
	}
	if _, err := eraser.Erase(t.Context(), "order", "O-1"); err != nil || hasCard(done) {
		t.Errorf("got %v; want the finished flow erased", err)
	}
	if report, err := eraser.Erase(t.Context(), "order", "O-2"); !errors.Is(err, admin.ErrUnfinished) || !slices.Contains(report.Unfinished, dead) || !hasCard(dead) {
		t.Errorf("got %+v, %v; want a refusal that names the unfinished flow", report, err)
	}
	eraser.SkipUnfinished = true
	if _, err := eraser.Erase(t.Context(), "order", "O-2"); err != nil || hasCard(dead) || !hasCard(other) {
		t.Errorf("got %v; want only the dead flow erased", err)
	}
	if d := answer[client.FlowDetail](t, s.ask("GET", flowsPath+"/"+dead, "")); !d.Erased || !slices.Equal(d.Actions, []string{"resolve"}) {
		t.Errorf("got %+v; want an erased flow that can only be resolved", d)
	}
}

func TestEraseReachesAnEventThatAFlowOfAnotherAggregateTypeHolds(t *testing.T) {
	t.Parallel()
	env, ctx := meshtest.New(t), t.Context()
	box, signed := outbox.New(env.Pool), mesh.Topic[string]{Type: "member.signed", AggregateType: "member"}
	runner := flow.New(box, flow.Definition[string]{Name: "join", Steps: []flow.Step[string]{flow.Sleep[string](time.Hour), flow.Await[string](signed)}})
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(runner.Subscription())
	holds := func(condition string) bool { return env.Pool.QueryRow(ctx, `select where `+condition).Scan() == nil }
	meshtest.Await(t, "the flow to subscribe", func() bool { return holds(`exists (select from mesh.topic_subscriber)`) })
	if err := outbox.New(env.Pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error { return runner.Start(ctx, tx, "k2", "gym") }); err != nil {
		t.Fatal(err)
	}
	if _, err := env.Pool.Exec(ctx, `select mesh.publish('member.signed', 'member', 'k2', '"Ann"')`); err != nil {
		t.Fatal(err)
	}
	const hasPayload = `exists (select from mesh.flow where progress::text like '%"payload"%')`
	meshtest.Await(t, "the flow to keep the event", func() bool {
		return holds(hasPayload) && env.Count(outbox.StatusPending)+env.Count(outbox.StatusDispatching) == 0
	})

	eraser := admin.Eraser{DB: env.Pool, Mesh: m}
	if _, err := eraser.Erase(ctx, "customer", "k2"); err != nil || !holds(hasPayload) {
		t.Errorf("got %v; want the flow left alone by the erasure of a third aggregate type", err)
	}
	if report, err := eraser.Erase(ctx, "member", "k2"); !errors.Is(err, admin.ErrUnfinished) || len(report.Unfinished) != 1 {
		t.Errorf("got %+v, %v; want a refusal that names the flow", report, err)
	}
	eraser.SkipUnfinished = true
	if _, err := eraser.Erase(ctx, "member", "k2"); err != nil || holds(hasPayload) {
		t.Errorf("got %v; want the event erased from the flow", err)
	}
}

func TestFlowShowsItsDeadRequestAndRetryReplaysIt(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	s := serve(t, env)
	id := shop.Failing("O-1")
	d := decode[client.FlowDetail](t, s.awaitText(flowsPath+"/"+id, "dead_letter"))
	q := d.Steps[1].Request
	if d.WaitsFor != "consumer payments" || !strings.Contains(q.Error, "the bank is closed") {
		t.Errorf("got %q and %+v; want the consumer and its error", d.WaitsFor, q)
	}
	if _, err := meshtest.Replace(t.Context(), operator.Operator{DB: env.Pool, Mesh: s.admin.Service.Mesh}, q.EventId, operator.Edit{Payload: []byte("{}")}, operator.Action{}); !errors.As(err, new(*operator.StateError)) {
		t.Errorf("editing the request: got %v; want a refusal", err)
	}
	timer := answer[client.EventPage](t, s.ask("GET", base+"/scheduled-events?aggregateId="+id, "")).Items[0]
	if r := s.ask("POST", base+"/scheduled-events/"+timer.Id+"/cancel", "{}"); r.status != 409 {
		t.Errorf("cancelling the deadline: got %s; want 409", r)
	}
	shop.Mend()
	answer[client.FlowDetail](t, s.ask("POST", flowsPath+"/"+id+"/retry", "{}"))
	shop.Await(id, "done")
	if requests := answer[client.EventPage](t, s.ask("GET", base+"/events?eventType=payment.collect", "")).Items; len(requests) != 1 {
		t.Errorf("got %d requests; want the first one alone", len(requests))
	}
}

func TestFlowsAreListedByTheirWait(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	s := serve(t, env)
	shop.Done("O-0")
	want := []string{shop.Waiting("O-1"), shop.Dead("O-2"), shop.Waiting("O-3")}
	page := answer[client.FlowPage](t, s.ask("GET", flowsPath+"?waiting=0s&limit=2", ""))
	if c := page.Steps; len(c) != 2 || c[0].Step != "payment.collect" || c[0].Count != 2 || c[1].State != client.FlowDead {
		t.Errorf("got the counts %+v; want two flows at payment.collect, then a dead one", c)
	}
	var got []string
	for _, f := range append(page.Items, answer[client.FlowPage](t, s.ask("GET", flowsPath+"?waiting=0s&cursor="+page.NextCursor, "")).Items...) {
		got = append(got, f.Id)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v; want %v", got, want)
	}
	if page := answer[client.FlowPage](t, s.ask("GET", flowsPath+"?waiting=1h", "")); len(page.Items)+len(page.Steps) > 0 {
		t.Errorf("got %+v; want no flow that has waited an hour", page)
	}
	for query, field := range map[string]string{"?waiting=long": "waiting", "?waiting=0s&cursor=x": "cursor"} {
		if r := s.ask("GET", flowsPath+query, ""); r.status != 422 || !r.names(field) {
			t.Errorf("%q: got %s; want 422 for %s", query, r, field)
		}
	}
}

func TestFlowShowsItsMovedDeadline(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	s := serve(t, env)
	id := shop.Waiting("O-1")
	timer := func() client.Event {
		return answer[client.EventPage](t, s.ask("GET", base+"/scheduled-events?aggregateId="+id, "")).Items[0]
	}
	move := func(to time.Time) {
		answer[client.Event](t, s.ask("POST", base+"/scheduled-events/"+timer().Id+"/move", `{"notBefore":"`+to.Format(time.RFC3339)+`"}`))
	}
	later := time.Now().Add(48 * time.Hour).Truncate(time.Second)
	move(later)
	if due := answer[client.FlowDetail](t, s.ask("GET", flowsPath+"/"+id, "")).DueAt; !due.Equal(later) || !timer().NotBefore.Equal(later) {
		t.Errorf("the flow is due at %s, and its timer at %s; want %s", due, timer().NotBefore, later)
	}
	move(time.Now())
	shop.Await(id, "dead") // the depot refuses its undo
}

func TestOverviewNamesAFlowThatIsUnsubscribed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	def := flow.Definition[flow.None]{Name: "order", Steps: []flow.Step[flow.None]{flow.Await[flow.None](mesh.Topic[flow.None]{Type: "paid"})}}
	m, _ := env.Handle(flow.New(outbox.New(env.Pool), def).Subscription())
	meshtest.Await(t, "the subscriber to be removed", func() bool {
		removed, err := subscribers.Open(m.JetStream(), m.Names).Remove(t.Context(), "flow-order", nil, m.Now())
		return err == nil && len(removed) > 0
	})
	serve(t, env).awaitText(base+"/overview", "topic_unsubscribed")
}

// beforeFlowLock calls its function before a statement locks a flow.
type beforeFlowLock func()

func (f beforeFlowLock) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	if strings.Contains(q.SQL, "id = $1::uuid for update") && strings.Contains(q.SQL, ".flow ") {
		f()
	}
	return ctx
}

func (beforeFlowLock) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestRetryOfAFlowSucceedsIfTheReplayedRequestIsAnsweredFirst(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	plain, conditional := shop.Failing("O-1"), shop.Failing("O-2")
	var retried atomic.Pointer[string]
	config := env.Pool.Config()
	config.ConnConfig.Tracer = beforeFlowLock(func() { shop.Await(*retried.Load(), "done") })
	slow, err := pgxpool.NewWithConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(slow.Close)
	s := serve(t, env, func(cfg *admin.Config) { cfg.DB = slow })
	defer s.stop()
	s.awaitText(flowsPath+"/"+plain, "dead_letter")
	s.awaitText(flowsPath+"/"+conditional, "dead_letter")
	version := s.ask("GET", flowsPath+"/"+conditional, "").header.Get("ETag")
	shop.Mend()
	for id, headers := range map[string][]string{plain: nil, conditional: {"If-Match: " + version}} {
		retried.Store(&id)
		r := s.ask("POST", flowsPath+"/"+id+"/retry", "{}", headers...)
		if r.status != 200 || decode[client.FlowDetail](t, r.body).State != "done" {
			t.Errorf("with the headers %q: got %s; want 200 and the finished flow", headers, r)
		}
	}
	if r := s.ask("POST", flowsPath+"/"+plain+"/retry", "{}"); !r.is(409, "illegal_transition") {
		t.Errorf("a second retry: got %s; want 409", r)
	}
}
