package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/devserver/freeport"
)

// wire is a network and what stands in it, as they go wrong: it gives the n-th request the n-th answer, and the last from then on.
type wire struct {
	url string

	mu       sync.Mutex
	requests []*http.Request
	bodies   []string
}

func newWire(t *testing.T, answers ...http.HandlerFunc) *wire {
	w := &wire{}
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.mu.Lock()
		n := min(len(w.requests), len(answers)-1)
		w.requests = append(w.requests, r)
		w.bodies = append(w.bodies, string(body))
		w.mu.Unlock()
		answers[n](rw, r)
	}))
	t.Cleanup(server.Close)
	w.url = server.URL
	return w
}

func newClient(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func says(status int, contentType, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func problem(status int, code string) http.HandlerFunc {
	body, _ := json.Marshal(client.Problem{Type: "about:blank", Title: "t", Status: status, Code: code, Detail: "because of " + code})
	return says(status, "application/problem+json", string(body))
}

func breaksOff(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Length", "1000")
	_, _ = io.WriteString(w, `{"id":`)
	panic(http.ErrAbortHandler)
}

func skip(t *testing.T, cfg client.Config) (client.EventDetail, *client.Error) {
	t.Helper()
	event, err := newClient(t, cfg).SkipEvent(t.Context(), "1/ä?", client.Action{Reason: "because"})
	e, ok := errors.AsType[*client.Error](err)
	if err != nil && !ok {
		t.Fatal(err)
	}
	return event, e
}

const record = `{"id":"1","status":"skipped"}`

func TestUnsetParametersAreNotSent(t *testing.T) {
	w := newWire(t, says(http.StatusOK, "application/json", `{"items":[]}`))
	c := newClient(t, client.Config{URL: w.url})
	if _, err := c.ListEvents(t.Context(), client.ListEventsParams{Limit: 7, Consumer: []string{"a&b=c"}}); err != nil {
		t.Fatal(err)
	}
	if got := w.requests[0].URL.RawQuery; got != "consumer=a%26b%3Dc&limit=7" {
		t.Errorf("query = %q, want only the consumer and the limit", got)
	}
}

// What got no answer, half of one, or a later, goes again with its body and its key.
func TestRetriesReuseTheIdempotencyKey(t *testing.T) {
	t.Parallel()
	w := newWire(t, breaksOff, says(http.StatusBadGateway, "text/html", "<p>"), problem(http.StatusServiceUnavailable, client.CodeUnavailable),
		problem(http.StatusConflict, client.CodeKeyInUse), says(http.StatusOK, "application/json", record))
	event, err := skip(t, client.Config{URL: w.url + "/", Token: "t0ken"})
	if err != nil || event.Status != client.EventStatusSkipped {
		t.Fatalf("got event %+v, error %v; want a skipped event", event, err)
	}
	if len(w.requests) != 5 {
		t.Errorf("got %d requests, want 5", len(w.requests))
	}
	key := w.requests[0].Header.Get("Idempotency-Key")
	for i, r := range w.requests {
		if key == "" || r.Header.Get("Idempotency-Key") != key || r.Header.Get("Authorization") != "Bearer t0ken" || w.bodies[i] != `{"reason":"because"}` ||
			r.URL.EscapedPath() != "/api/v1/admin/outbox/events/1%2F%C3%A4%3F/skip" || len(r.Header.Values("If-Match")) > 0 {
			t.Errorf("request %d: got %s %v %s, want the escaped skip path, the token, and the first request's key and body", i, r.URL.EscapedPath(), r.Header, w.bodies[i])
		}
	}
}

func TestAPIErrorsAreNotRetried(t *testing.T) {
	for code, status := range map[string]int{
		client.CodeInvalid: 422, client.CodeUnauthenticated: 401, client.CodeDenied: 403, client.CodeNotFound: 404, client.CodeTransition: 409, client.CodeConflict: 409,
		client.CodePrecondition: 412, client.CodeKeyReused: 409, "internal": 500, "of_a_later_version": 404,
	} {
		w := newWire(t, problem(status, code))
		_, err := skip(t, client.Config{URL: w.url})
		if err == nil || err.Status != status || err.Code != code || !strings.Contains(err.Error(), "because of "+code) || err.Err != nil || len(w.requests) != 1 {
			t.Errorf("%s: got %+v after %d requests, want the server's problem after 1 request", code, err, len(w.requests))
		}
	}
}

func TestMissingOrForeignResponseIsReported(t *testing.T) {
	t.Parallel()
	html := newWire(t, says(http.StatusOK, "text/html", "<html>\x1b[2J"))
	elsewhere := newWire(t, says(http.StatusOK, "application/json", record))
	redirects := newWire(t, http.RedirectHandler(elsewhere.url, http.StatusTemporaryRedirect).ServeHTTP)
	dead := fmt.Sprint("http://127.0.0.1:", freeport.Take()) // the port of a closed server may go to another one
	hangs := newWire(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	for name, tc := range map[string]struct {
		url, code string
		cause     error
		timeout   time.Duration
	}{
		"html":     {html.url, "", client.ErrForeign, time.Minute},
		"redirect": {redirects.url, "", client.ErrForeign, time.Minute},
		"nothing":  {dead, client.CodeUnavailable, nil, time.Minute},
		"silence":  {hangs.url, client.CodeTimeout, context.DeadlineExceeded, 300 * time.Millisecond},
	} {
		_, err := skip(t, client.Config{URL: tc.url, Token: "s3cret", Timeout: tc.timeout})
		if err == nil || err.Code != tc.code || err.Err == nil || tc.cause != nil && !errors.Is(err, tc.cause) || !strings.Contains(err.Error(), tc.url) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: got %v, want code %q, cause %v, the URL and no token", name, err, tc.code, tc.cause)
		}
	}
	if len(elsewhere.requests) > 0 {
		t.Error("a redirect was followed")
	}
}

func TestCallEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	w := newWire(t, func(_ http.ResponseWriter, r *http.Request) { cancel(); <-r.Context().Done() })
	_, err := newClient(t, client.Config{URL: w.url}).ListRelays(ctx)
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != client.CodeInterrupted || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want CodeInterrupted wrapping context.Canceled", err)
	}
}

func TestInvalidSettingsAndIDsAreNamedInErrors(t *testing.T) {
	for _, url := range []string{"", "127.0.0.1:8080", "ftp://a", "http://", "http://user:s3cret@a", "http://a?x=s3cret"} {
		if _, err := client.New(client.Config{URL: url}); err == nil || strings.Contains(err.Error(), "s3cret") || !strings.Contains(err.Error(), "URL must") {
			t.Errorf("New with URL %s: %v, want a URL error without the password", url, err)
		}
	}
	for _, token := range []string{"s3cret s3cret", "s3cret\n", "s3cré"} {
		if _, err := client.New(client.Config{URL: "http://a", Token: token}); err == nil || strings.Contains(err.Error(), "s3cr") || !strings.Contains(err.Error(), "Token holds") {
			t.Errorf("New with token %q: %v, want a Token error without the token", token, err)
		}
	}
	w := newWire(t, says(http.StatusOK, "application/json", record))
	c := newClient(t, client.Config{URL: w.url})
	for _, id := range []string{"", ".", ".."} { // each is another path
		if _, err := c.DeleteWebhookEndpoint(t.Context(), id); err == nil || !strings.Contains(err.Error(), "id must not be") {
			t.Errorf("id %q: got %v, want an invalid id error", id, err)
		}
	}
	if _, err := c.ReplayEvents(t.Context(), client.EventReplayBatch{DryRun: true}); err == nil || !strings.Contains(err.Error(), "DryRun") {
		t.Errorf("ReplayEvents with DryRun: %v, want an error that names DryRun", err)
	}
	if len(w.requests) > 0 {
		t.Errorf("got %d requests, want none", len(w.requests))
	}
}

func TestPayloadsAreSentByteForByte(t *testing.T) {
	w := newWire(t, says(http.StatusOK, "application/json", `{"record":{"payload":{ "b":1.0,"a":"<é>" }}}`))
	const payload = `{ "b":1.0,"a":"<é>" }`
	answer, err := newClient(t, client.Config{URL: w.url}).EnqueueCommand(t.Context(), client.CommandNew{Consumer: "mail", CommandType: "x", Payload: json.RawMessage(payload)})
	if err != nil || string(answer.Record.Payload) != payload || !strings.Contains(w.bodies[0], `"payload":`+payload) {
		t.Errorf("received payload %s (error %v) and sent body %s, want the payload unchanged in both", answer.Record.Payload, err, w.bodies[0])
	}
}

func TestIteratorsGoThroughAllPages(t *testing.T) {
	page := func(cursor string, ids ...string) http.HandlerFunc {
		var items []string
		for _, id := range ids {
			items = append(items, fmt.Sprintf(`{"id":%q}`, id))
		}
		return says(http.StatusOK, "application/json", fmt.Sprintf(`{"items":[%s],"nextCursor":%q}`, strings.Join(items, ","), cursor))
	}
	read := func(w *wire) (ids []string, err error) {
		for job, err := range newClient(t, client.Config{URL: w.url}).Jobs(t.Context(), client.ListJobsParams{Limit: 2}) {
			if err != nil {
				return ids, err
			}
			ids = append(ids, job.Id)
		}
		return ids, nil
	}
	w := newWire(t, page("p2", "1", "2"), page("p3"), page("", "3"))
	if ids, err := read(w); err != nil || !slices.Equal(ids, []string{"1", "2", "3"}) {
		t.Errorf("got ids %v, error %v; want 1, 2, 3", ids, err)
	}
	var asked []string
	for _, r := range w.requests {
		asked = append(asked, r.URL.RawQuery)
	}
	if want := []string{"limit=2", "cursor=p2&limit=2", "cursor=p3&limit=2"}; !slices.Equal(asked, want) {
		t.Errorf("%q, want %q", asked, want)
	}
	if ids, err := read(newWire(t, page("p2", "1"), problem(403, client.CodeDenied))); err == nil || len(ids) != 1 {
		t.Errorf("second page refused: got ids %v, error %v; want one id and an error", ids, err)
	}
	if ids, err := read(newWire(t, page("p2", "1"))); err == nil || len(ids) != 1 {
		t.Errorf("cursor does not advance: got ids %v, error %v; want one id and an error", ids, err)
	}
}

func TestWaitReportsProgressAndDoesNotCancelTheJob(t *testing.T) {
	job := func(state client.JobState, done int) http.HandlerFunc {
		return says(http.StatusOK, "application/json", fmt.Sprintf(`{"id":"7","state":%q,"done":%d,"total":2}`, state, done))
	}
	ended := says(http.StatusOK, "application/json", `{"id":"7","state":"succeeded","done":2,"total":2,"finishedAt":"2026-01-02T03:04:05Z"}`)
	c := newClient(t, client.Config{URL: newWire(t, job("running", 0), job("running", 1), ended).url})
	var done []int
	last, err := c.Wait(t.Context(), "7", func(j client.Job) { done = append(done, j.Done) })
	if err != nil || last.State != client.JobStateSucceeded || !slices.Equal(done, []int{0, 1, 2}) {
		t.Errorf("Wait = %+v, %v with progress %v; want a succeeded job and progress 0, 1, 2", last, err, done)
	}
	ctx, cancel := context.WithCancel(t.Context())
	c = newClient(t, client.Config{URL: newWire(t, job("running", 1)).url})
	if last, err = c.Wait(ctx, "7", func(client.Job) { cancel() }); !errors.Is(err, context.Canceled) || last.Done != 1 {
		t.Errorf("cancelled Wait = %+v, %v; want Done 1 and context.Canceled", last, err)
	}
}

// A cancelled job ends what it is at; only then are its numbers true.
func TestWaitSeesTheLastStepOfACancelledJob(t *testing.T) {
	c := newClient(t, client.Config{URL: newWire(t, says(http.StatusOK, "application/json", `{"id":"7","state":"cancelled","replayed":0,"total":2}`),
		says(http.StatusOK, "application/json", `{"id":"7","state":"cancelled","replayed":1,"total":2,"finishedAt":"2026-01-02T03:04:05Z"}`)).url})
	if job, err := c.Wait(t.Context(), "7", nil); err != nil || job.Replayed != 1 {
		t.Errorf("Wait = %+v, %v; want Replayed 1", job, err)
	}
}

func TestWithResponseReturnsTheRawResponse(t *testing.T) {
	w := newWire(t, func(rw http.ResponseWriter, r *http.Request) {
		rw.Header().Set("ETag", `"3"`)
		says(http.StatusOK, "application/json", `{"id":"7","new":true}`)(rw, r)
	})
	var r client.Response
	_, err := newClient(t, client.Config{URL: w.url}).GetNotificationRule(client.WithResponse(t.Context(), &r), "7")
	if err != nil || r.Status != 200 || r.Header.Get("ETag") != `"3"` || string(r.Body) != `{"id":"7","new":true}` {
		t.Errorf("got response %+v, error %v; want status 200, the ETag and the raw body", r, err)
	}
}
