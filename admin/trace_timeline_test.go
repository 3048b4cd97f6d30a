//go:build full

package admin_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/webhook"
)

type order struct{ saga.AggregateRoot }

type reserveStock struct{ Count int }

// write has a saga write an event, and returns the ids of both.
func writeBySaga(t *testing.T, env *meshtest.Env, e mesh.Event) (event, by string) {
	t.Helper()
	reg := new(saga.Registry)
	saga.MustRegister(reg, saga.Action[*order, reserveStock, int]{
		Code:       "reserve-stock",
		Forward:    func(_ context.Context, k saga.Key, _ *order, _ reserveStock) (int, error) { return 1, nil },
		Compensate: func(context.Context, saga.Key, reserveStock, *int) error { return nil },
	})
	x, err := saga.New(saga.Config{Pool: env.Pool, Registry: reg})
	if err != nil {
		t.Fatal(err)
	}
	err = saga.Execute(t.Context(), x, saga.Work[*order]{
		Name: "place-order", ID: "request-1", Request: "ada", Aggregate: new(order),
		Logic: func(_ context.Context, o *order) error { o.Require(reserveStock{1}); o.Raise(e); return nil },
		Save:  func(context.Context, pgx.Tx, *order) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	page, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{AggregateID: e.AggregateID}, 1, "")
	if err != nil || len(page.Items) != 1 {
		t.Fatalf("got %+v, %v; want 1 Items", page, err)
	}
	sagas, err := saga.Operator{DB: env.Pool}.List(t.Context(), saga.Filter{Name: "place-order"}, 1, "")
	if err != nil || len(sagas.Items) != 1 {
		t.Fatalf("got %+v, %v; want 1 Items", sagas, err)
	}
	return page.Items[0].ID, sagas.Items[0].ID
}

// The life of an event has the saga that wrote it, whom a webhook told of it, who was notified of its failure, and what operators did, alone and
// by a job.
func TestTraceTellsWhoHadToDoWithAnEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	w := newWorker()
	env.Handle(w.on("orders"))
	partner := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(partner.Close)
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: env.NC, Mesh: mesh.Config{Logger: env.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	if err != nil {
		t.Fatal(err)
	}
	env.Run("runner of endpoints", runner.Run)
	as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", `{"name":"partner","url":"`+partner.URL+`","secret":"a secret of the tests","consumers":["orders"]}`, 201)
	as[client.NotificationRule](s, s.token, "POST", "/notification-rules", `{"name":"on call","enabled":true,"source":"outbox.dispatch-failed","receivers":[{"kind":"subject"}]}`, 201)

	id, by := writeBySaga(t, env, about("orders", "down"))
	env.AwaitStatus(id, outbox.StatusFailed)
	if got := s.ask("GET", base+"/trace/request-1", ""); !strings.Contains(string(got.body), by) {
		t.Errorf("the saga is not found by its request's id: %s", got)
	}
	ann := s.newToken("ann", "outbox:event:replay")
	job := as[client.Job](s, ann, "POST", "/events/replay-batch", `{"ids":["`+id+`"],"reason":"all at once"}`, 202)
	s.awaitJob(ann, job.Id, func(j client.Job) bool { return j.FailedAgain == 1 })

	var last reply
	defer func() {
		if t.Failed() {
			t.Logf("%s", last)
		}
	}()
	missing := func(want ...string) string {
		last = s.ask("GET", base+"/trace/"+id, "")
		if last.status != 200 {
			return "everything"
		}
		var lines []string
		for _, it := range decode[client.Trace](t, last.body).Items {
			lines = append(lines, fmt.Sprintf("%s %s %s %s", it.Kind, it.Status, it.Summary, it.SagaId))
		}
		all := strings.Join(lines, "\n")
		for _, line := range want {
			if !strings.Contains(all, line) {
				return line
			}
		}
		return ""
	}
	wants := []string{
		"event pending written: order.created of order down to orders " + by, "saga running saga place-order began",
		"webhook-delivery succeeded attempt 1 at webhook endpoint partner succeeded", "notification succeeded notification by rule on call to subject succeeded",
		"audit ok replayEvents by ann: ok: all at once",
	}
	meshtest.Await(t, "the trace to have it all", func() bool { return missing(wants...) == "" })
	w.mended.Store(true)
	as[client.EventDetail](s, ann, "POST", "/events/"+id+"/replay", `{"reason":"it is back"}`, 200)
	env.AwaitStatus(id, outbox.StatusDispatched)
	if line := missing("audit ok replayEvent by ann: ok: it is back"); line != "" {
		t.Errorf("the trace lacks %q", line)
	}
	// Each part takes the permission for it.
	viewer := "Authorization: Bearer " + s.newToken("viewer", "outbox:event:view")
	r := s.ask("GET", base+"/trace/"+id, "", viewer)
	if trace := decode[client.Trace](t, r.body); r.status != 200 || len(trace.Incomplete) != 5 || strings.Contains(string(r.body), "place-order") || strings.Contains(string(r.body), "partner") {
		t.Errorf("with a token for events: got %s; want status 200, 5 Incomplete, a body without \"place-order\", a body without \"partner\"", r)
	}
	if r := s.ask("GET", base+"/trace/"+by, "", viewer); !r.is(404, "not_found") || !strings.Contains(r.problem.Detail, "outbox:saga:view") {
		t.Errorf("a saga alone: got %s; want 404 not_found, Detail with \"outbox:saga:view\"", r)
	}
}

// Whoever marks an event or a command failed knows it: nobody else is told.
func TestOperatorsMarkNotifiesNobody(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	w := newWorker()
	defer close(w.release)
	env.Handle(w.on("orders"))
	for _, source := range []string{"outbox.dispatch-failed", "outbox.compensation-command.failed"} {
		as[client.NotificationRule](s, s.token, "POST", "/notification-rules", `{"name":"on call","enabled":true,"source":"`+source+`","receivers":[{"kind":"subject","target":"calls"}]}`, 201)
	}
	var told []string
	sub, err := env.NC.SubscribeSync("mesh.notifications.calls")
	if err != nil {
		t.Fatal(err)
	}
	id := env.Write(about("orders", "block"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatching)
	as[client.EventDetail](s, s.token, "POST", "/events/"+id+"/fail", `{}`, 200)
	path, _ := s.enqueue("k")
	as[client.CommandDetail](s, s.token, "POST", strings.TrimPrefix(path, base)+"/fail", `{}`, 200)
	failed := env.Write(about("orders", "down"))[0].Row.ID // after them, and told
	for !strings.Contains(strings.Join(told, " "), failed) {
		msg, err := sub.NextMsg(meshtest.Patience)
		if err != nil {
			t.Fatal(err)
		}
		told = append(told, string(msg.Data))
	}
	if len(told) != 1 {
		t.Errorf("%d notifications: got %s; want 1", len(told), told)
	}
}
