//go:build full

package admin_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (s *server) awaitJob(token, id string, holds func(client.Job) bool) (j client.Job) {
	s.t.Helper()
	meshtest.Await(s.t, "the job", func() bool {
		j = as[client.Job](s, token, "GET", "/jobs/"+id, "", 200)
		return holds(j)
	})
	return j
}

func ended(j client.Job) bool { return !j.FinishedAt.IsZero() }

// A preview looks at each id once, however many there are, and the job takes what was previewed, though more would match by then. Whoever may
// begin a job may follow, pause and end it.
func TestJobTakesThePreviewedSet(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	w := newWorker()
	env.Handle(w.on("orders"))
	token, other := s.newToken("skipper", "outbox:event:skip"), s.newToken("other", "outbox:event:skip", "outbox:event:replay")

	var ids []string
	for range 2500 {
		ids = append(ids, uuid.NewString())
	}
	list, _ := json.Marshal(append(ids, ids...))
	began := time.Now()
	p := as[client.BatchPreview](s, token, "POST", "/events/skip-batch", `{"dryRun":true,"ids":`+string(list)+`}`, 200)
	examined := 2500
	if time.Since(began) >= admin.PreviewLookFor { // it may have run out of time, and says how far it got
		examined = min(p.Examined, examined)
	}
	if p.Total != 2500 || p.Examined != examined || p.RefusedCount != examined || p.Count != 2500-examined || len(p.Refused) != min(examined, 1000) {
		t.Errorf("of 2,500 unknown ids, each given twice: total %d, examined %d, refused %d, count %d", p.Total, p.Examined, p.RefusedCount, p.Count)
	}

	failEvents := func(n int) (ids []string) {
		for range n {
			ids = append(ids, env.Write(about("orders", "down"))[0].Row.ID)
		}
		for _, id := range ids {
			env.AwaitStatus(id, outbox.StatusFailed)
		}
		return ids
	}
	chosen := failEvents(4)
	p = as[client.BatchPreview](s, token, "POST", "/events/skip-batch", `{"dryRun":true,"filter":{"consumer":"orders"}}`, 200)
	if p.Count != 4 || p.Total != 4 || p.Preview == "" || p.PreviewEndsAt.IsZero() {
		t.Fatalf("got preview %+v; want Count 4, Total 4, and Preview and PreviewEndsAt set", p)
	}
	later := failEvents(2)
	byPreview := fmt.Sprintf(`{"preview":%q,"reason":"not needed"}`, p.Preview)
	for what, r := range map[string]reply{
		"another token":     s.ask("POST", base+"/events/skip-batch", byPreview, "Authorization: Bearer "+other),
		"another operation": s.ask("POST", base+"/events/replay-batch", byPreview, "Authorization: Bearer "+other),
		"an unknown one":    s.ask("POST", base+"/events/skip-batch", `{"preview":"x"}`),
	} {
		if r.status != 422 || !r.names("preview") {
			t.Errorf("%s: got %s; want status 422, an error for the field preview", what, r)
		}
	}
	if r := s.ask("POST", base+"/events/skip-batch", `{"preview":"x","ids":["y"]}`); r.status != 422 || !r.names("ids") {
		t.Errorf("a preview and ids: got %s; want status 422, an error for the field ids", r)
	}
	job := as[client.Job](s, token, "POST", "/events/skip-batch", byPreview, 202)
	if got := s.awaitJob(token, job.Id, ended); got.Total != 4 || got.Replayed != 4 || got.Kind != client.SkipEvents || got.Reason != "not needed" {
		t.Errorf("got job %+v; want Total 4, Replayed 4, Kind %v, Reason \"not needed\"", got, client.SkipEvents)
	}
	for id, want := range map[string]string{chosen[0]: outbox.StatusSkipped, chosen[3]: outbox.StatusSkipped, later[0]: outbox.StatusFailed, later[1]: outbox.StatusFailed} {
		if row, _ := env.Row(id); row.Status != want {
			t.Errorf("event %s is %s, not %s", id, row.Status, want)
		}
	}
	if r := s.ask("GET", base+"/jobs/"+job.Id, "", "Authorization: Bearer "+other); !r.is(403, "permission_denied") {
		t.Errorf("another's job: got %s; want 403 permission_denied", r)
	}

	slow := as[client.Job](s, token, "POST", "/events/dispatch-batch", `{}`, 403)
	_ = slow
	release := s.admin.Service.Jobs.HoldPaced() // or it ends within a second, perhaps before the pause
	slow = as[client.Job](s, token, "POST", "/events/skip-batch", `{"filter":{"consumer":"orders"},"perSecond":1}`, 202)
	if j := as[client.Job](s, token, "POST", "/jobs/"+slow.Id+"/pause", `{}`, 200); j.State != client.JobStatePaused {
		t.Errorf("got job %+v; want State %v", j, client.JobStatePaused)
	}
	if j := as[client.Job](s, token, "POST", "/jobs/"+slow.Id+"/resume", `{}`, 200); j.State != client.JobStateRunning {
		t.Errorf("got job %+v; want State %v", j, client.JobStateRunning)
	}
	release()
	s.awaitJob(token, slow.Id, ended)
}

// A job says how many of those that it replayed have failed again.
func TestJobSaysHowManyFailedAgain(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	w := newWorker()
	env.Handle(w.on("orders"))
	var ids []string
	for range 5 {
		ids = append(ids, env.Write(about("orders", "down"))[0].Row.ID)
	}
	env.AwaitCount(outbox.StatusFailed, 5)
	job := as[client.Job](s, s.token, "POST", "/events/replay-batch", `{"filter":{"status":"failed"}}`, 202)
	s.awaitJob(s.token, job.Id, func(j client.Job) bool { return ended(j) && j.Replayed == 5 && j.FailedAgain == 5 })

	env.AwaitCount(outbox.StatusFailed, 5) // the job counts records; dead letters follow them, and rows come last
	discarded := as[client.Job](s, s.token, "POST", "/dead-letters/discard-batch", `{"filter":{"subscription":"orders"}}`, 202)
	if j := s.awaitJob(s.token, discarded.Id, ended); j.Replayed < 5 || j.RefusedCount != 0 {
		t.Errorf("got job %+v; want at least 5 replayed and none refused", j)
	}
	if page := as[client.DeadLetterPage](s, s.token, "GET", "/dead-letters", "", 200); len(page.Items) != 0 {
		t.Errorf("%d dead letters are left; want 0 Items", len(page.Items))
	}

	as[client.EventDetail](s, s.token, "POST", "/events/"+ids[0]+"/skip", `{}`, 200)
	s.awaitJob(s.token, job.Id, func(j client.Job) bool { return j.FailedAgain == 4 })

	// Marked failed in bulk, they have not failed again.
	marked := as[client.Job](s, s.token, "POST", "/events/fail-batch", `{"filter":{"consumer":"orders"},"errorCode":"manual"}`, 202)
	if j := s.awaitJob(s.token, marked.Id, ended); j.Replayed != 4 || j.FailedAgain != 0 {
		t.Errorf("got job %+v; want Replayed 4, FailedAgain 0", j)
	}
}

// Cursors go on with the list that they came from alone.
func TestCursorOfAnotherFilterIsRefused(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	w := newWorker()
	env.Handle(w.on("orders"))
	for i := range 3 {
		env.Write(about("orders", "down"))
		s.enqueue(fmt.Sprint("k", i))
		as[client.Job](s, s.token, "POST", "/events/replay-batch", `{"ids":["`+uuid.NewString()+`"]}`, 202)
	}
	env.AwaitCount(outbox.StatusFailed, 3)
	for path, filter := range map[string]string{"/audit": "actor=x", "/compensation-commands": "consumer=x", "/dead-letters": "consumer=x", "/jobs": ""} {
		var cursor string
		meshtest.Await(t, "a second page of "+path, func() bool {
			cursor = as[struct{ NextCursor string }](s, s.token, "GET", path+"?limit=1", "", 200).NextCursor
			return cursor != ""
		})
		if r := s.ask("GET", base+path+"?limit=1&cursor="+cursor, ""); r.status != 200 {
			t.Errorf("%s with its own cursor: got %s; want status 200", path, r)
		}
		if filter == "" {
			// Another list.
			path = "/audit"
			filter = "limit=1"
		}
		if r := s.ask("GET", base+path+"?limit=1&cursor="+cursor+"&"+strings.TrimPrefix(filter, "limit=1"), ""); !r.is(422, "invalid_cursor") {
			t.Errorf("%s?%s with a cursor of another list: %s", path, filter, r)
		}
	}
}

// What a request creates takes over its trace; keys may stand in quotes; HEAD is GET without a body; what is missing is named so.
func TestRequestsAreTakenAsClientsSendThem(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	parent := "traceparent: 00-" + id + "-00f067aa0ba902b7-01"
	future := "traceparent: 01-" + id + "-00f067aa0ba902b7-01-more"
	event := s.ask("POST", base+"/events", `{"consumer":"nobody","eventType":"a.b","aggregateType":"x","aggregateId":"1","payload":{}}`, parent, `Idempotency-Key: "k-1"`)
	made := decode[client.EventEnqueued](t, event.body)
	if row, _ := env.Row(made.Record.Id); event.status != 201 || made.Record.TraceId != id || !strings.Contains(row.TraceParent, id) {
		t.Errorf("%s, trace parent %q; want status 201, and trace id %s in the record and the trace parent", event, row.TraceParent, id)
	}
	if r := s.ask("POST", base+"/events", `{"consumer":"nobody","eventType":"a.b","aggregateType":"x","aggregateId":"1","payload":{}}`, parent, `Idempotency-Key: k-1`); r.header.Get("Idempotency-Replayed") != "true" {
		t.Errorf("the same key without quotes: %s", r)
	}
	command := s.ask("POST", base+"/compensation-commands", `{"consumer":"mall","commandType":"refund","aggregateType":"x","aggregateId":"1","payload":{}}`, future)
	if got := decode[client.CommandEnqueued](t, command.body); got.Record.TraceId != id {
		t.Errorf("got %v; want Record.TraceId %v", command, id)
	}
	auth := []string{"Authorization: Bearer " + s.token}
	for _, path := range []string{base + "/events", base + "/events/" + made.Record.Id, "/openapi.json"} {
		if r := s.raw("HEAD", path, "", auth); r.status != 200 || len(r.body) != 0 || r.header.Get("Content-Type") != "application/json" {
			t.Errorf("HEAD %s: got %s %v; want status 200, 0 body, header Content-Type \"application/json\"", path, r, r.header)
		}
	}
	if r := s.raw("HEAD", base+"/events", "", nil); r.status != 401 {
		t.Errorf("HEAD without a token: got %s; want status 401", r)
	}
	for body, field := range map[string]string{
		`{"consumer":"a","eventType":"a.b","aggregateType":"x","aggregateId":"1"}`: "payload",
		`{"consumer":"a","eventType":"a.b","aggregateId":"1","payload":1}`:         "aggregateType",
		`{"consumer":"a","eventType":"a.b","aggregateType":"x","payload":1}`:       "aggregateId",
	} {
		r := s.ask("POST", base+"/events", body)
		if r.status != 422 || !r.names(field) || !strings.Contains(r.problem.Detail, "is missing") {
			t.Errorf("%s: got %s; want status 422, an error for the field %s, Detail with \"is missing\"", body, r, field)
		}
	}
}

// A panic's message stands apart from its stack; the number of retries is the subscription's.
func TestEventIsShownAsItsSubscriptionHasIt(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	sub := panicking("orders")
	sub.MaxAttempts = 300
	sub.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
	_, stop := env.Handle(sub)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	meshtest.Await(t, "the event to be shown with 300 retries", func() bool {
		page := as[client.EventPage](s, s.token, "GET", "/events", "", 200)
		return page.Items[0].MaxRetries == 300 && page.Items[0].ErrorMessage == "panic: no such order"
	})
	d := as[client.EventDetail](s, s.token, "GET", "/events/"+id, "", 200)
	if d.MaxRetries != 300 || len(d.Attempts) != 1 || d.Attempts[0].ErrorMessage != "panic: no such order" || !strings.HasPrefix(d.Attempts[0].Stack, "goroutine ") {
		t.Errorf("got event %+v; want MaxRetries 300 and one attempt with the panic's message and stack apart", d)
	}
	stop() // the retry after an operator's word may come at once, and count too
	// An operator's word counts as one failure of 300.
	failed := as[client.EventDetail](s, s.token, "POST", "/events/"+id+"/fail", `{}`, 200)
	if !slices.ContainsFunc(failed.Records, func(r client.FailureRecord) bool { return r.MaxRetries == 300 && !r.Exhausted && r.RetryCount == 2 }) {
		t.Errorf("got records %+v; want one with MaxRetries 300 and RetryCount 2 that is not exhausted", failed.Records)
	}
}
