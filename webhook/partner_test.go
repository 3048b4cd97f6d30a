package webhook_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

func newSender(t *testing.T, cfg webhook.TapConfig) *webhook.Sender {
	t.Helper()
	client, err := webhook.NewClient(webhook.ClientConfig{AllowedHosts: cfg.Endpoint.AllowedHosts})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.CloseIdleConnections)
	cfg.Name = "partner"
	s, err := webhook.NewSender(cfg, client, webhook.State{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTimeWithoutRequestsDisablesNoEndpoint(t *testing.T) {
	t.Parallel()
	for _, after := range []time.Duration{10 * time.Minute, 120 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			l := webhook.NewLane(webhook.Endpoint{URL: "https://example.com", DisableAfter: after})
			fail := func(length time.Duration) {
				for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(after / 1000) {
					l.Note(errors.New("no answer"))
				}
			}
			fail(after / 4)
			time.Sleep(30 * 24 * time.Hour)
			fail(after / 4)
			if st := l.State(); st.Disabled || st.FailingSince.IsZero() {
				t.Errorf("%s: after an idle month: %+v, want failing but enabled", after, st)
			}
			fail(after * 51 / 100)
			if st := l.State(); !st.Disabled {
				t.Errorf("%s: after failing for that long: %+v, want disabled", after, st)
			}
		})
	}
}

func TestBatchIsHalvedBeforeEventsAreGivenUp(t *testing.T) {
	t.Parallel()
	const size = 8
	poisoned := func(status int) func([]string) int {
		return func(ids []string) int {
			if slices.Contains(ids, "5") {
				return status
			}
			return http.StatusOK
		}
	}
	for name, test := range map[string]struct {
		answer      func(ids []string) int
		maxAttempts int
		failed      string // ids
		whole       bool   // no batch is halved
	}{
		"refused event": {answer: poisoned(422), failed: "5"},
		"firewall":      {answer: poisoned(403), failed: "5"},
		"last attempt":  {answer: poisoned(500), maxAttempts: 1, failed: "5"},
		"too large":     {answer: func(ids []string) int { return map[bool]int{true: 413, false: 200}[len(ids) > 2] }},
		"outage":        {answer: func([]string) int { return 500 }, failed: "01234567", whole: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			requests, logged, delivered := map[string]bool{}, map[string]bool{}, map[string]int{}
			seen := 0
			r := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				var items []struct{ ID string }
				if body, err := webhook.Verify(r, secret); err != nil || json.Unmarshal(body, &items) != nil {
					t.Errorf("got body %s, error %v; want a signed JSON array", body, err)
				}
				var ids []string
				for _, item := range items {
					ids = append(ids, item.ID)
				}
				status := test.answer(ids)
				mu.Lock()
				defer mu.Unlock()
				requests[r.Header.Get(webhook.HeaderEventID)] = true
				seen += len(ids)
				for _, id := range ids {
					if status == http.StatusOK {
						delivered[id]++
					}
				}
				w.WriteHeader(status)
			}))
			defer r.Close()
			e := endpoint(r.URL)
			e.RetryClientErrors = new(false)
			s := newSender(t, webhook.TapConfig{Endpoint: e, Batch: size, MaxAttempts: test.maxAttempts, Observe: func(a *webhook.Attempt) {
				mu.Lock()
				defer mu.Unlock()
				logged[a.RequestHeaders()[webhook.HeaderEventID]] = true
			}})
			var handlers sync.WaitGroup
			for i := range size {
				handlers.Go(func() {
					d := mesh.Delivery[[]byte]{Event: meshtest.Event("webhook"), Attempt: 1}
					d.ID = fmt.Sprint(i)
					err := s.Handle(t.Context(), d)
					mu.Lock()
					defer mu.Unlock()
					if fails := strings.Contains(test.failed, d.ID); fails != (err != nil) || !fails && delivered[d.ID] != 1 {
						t.Errorf("event %s was delivered %d times: %v", d.ID, delivered[d.ID], err)
					}
				})
			}
			handlers.Wait()
			if len(logged) != len(requests) || test.whole && seen != size {
				t.Errorf("%d requests with %d events, %d are logged", len(requests), seen, len(logged))
			}
		})
	}
}

// The circuit breaker opens while the batch is halved.
func TestLastAttemptOfABatchEndsWhenEveryRequestFails(t *testing.T) {
	t.Parallel()
	const size = 16 // 31 requests, of which the breaker allows 20
	r := newReceiver(t, func(w http.ResponseWriter, _ *http.Request, _ int) { w.WriteHeader(http.StatusInternalServerError) })
	s := newSender(t, webhook.TapConfig{Endpoint: endpoint(r.URL), Batch: size, MaxAttempts: 1})
	codes := make([]string, size)
	var handlers sync.WaitGroup
	for i := range size {
		handlers.Go(func() {
			codes[i] = codeOf(s.Handle(t.Context(), mesh.Delivery[[]byte]{Event: meshtest.Event("webhook"), Attempt: 1}))
		})
	}
	handlers.Wait()
	if bytes.Count(r.all()[0].body, []byte(`"id"`)) < size {
		t.Skip("the events did not meet in one batch")
	}
	if slices.ContainsFunc(codes, func(code string) bool { return code != webhook.CodeStatus }) {
		t.Errorf("got error codes %v, want only CodeStatus", codes)
	}
}

func TestTokenServersAnswerIsReported(t *testing.T) {
	t.Parallel()
	const badClient, badScope = `401 {"error":"invalid_client"}`, `400 {"error":"invalid_scope","error_description":"no scope read for s3cr3t"}`
	for name, test := range map[string]struct {
		basic, form, want string
		requests          int
		pause             time.Duration
	}{
		"scope":             {basic: badScope, form: badClient, want: "answered 400 invalid_scope: no scope read for [secret]", requests: 1},
		"scope, form alone": {basic: badClient, form: badScope, want: "answered 400 invalid_scope: no scope read for [secret]", requests: 2},
		"wrong secret":      {basic: badClient, form: badClient, want: "answered 401 invalid_client", requests: 2},
		"two answers":       {basic: `400 {"error":"invalid_target"}`, form: badClient, want: "400 invalid_target; with the credentials in the body, 401 invalid_client", requests: 2},
		"rate limit":        {basic: "429 {}", form: badClient, want: "answered 429", requests: 1, pause: 90 * time.Second},
		"form alone":        {basic: badClient, form: `200 {"access_token":"t"}`, want: "<nil>", requests: 2},
	} {
		issuer := newReceiver(t, func(w http.ResponseWriter, r *http.Request, _ int) {
			answer := test.form
			if _, _, basic := r.BasicAuth(); basic {
				answer = test.basic
			}
			var status int
			fmt.Sscan(answer, &status)
			w.Header().Set("Content-Type", "application/json")
			if status == http.StatusTooManyRequests {
				w.Header().Set("Retry-After", "90")
			}
			w.WriteHeader(status)
			fmt.Fprint(w, answer[4:])
		})
		e := endpoint(newReceiver(t, nil).URL)
		e.OAuth = &webhook.OAuth{TokenURL: issuer.URL, ClientID: "shop", ClientSecret: "s3cr3t", Scopes: []string{"read"}}
		a := send(t, e, meshtest.Event("webhook"))
		if !strings.HasSuffix(fmt.Sprint(a.Err), test.want) || len(issuer.all()) != test.requests || a.RetryAfter() != test.pause {
			t.Errorf("%s: got %v after %d requests with a pause of %s; want %q, %d requests and %s", name, a.Err, len(issuer.all()), a.RetryAfter(), test.want, test.requests, test.pause)
		}
	}
}

func TestInvalidHeaderNameIsNotQuoted(t *testing.T) {
	t.Parallel()
	e := endpoint("https://example.com")
	e.Headers = map[string]string{"Authorization: Basic s3cr3t": "="}
	if err := e.Validate(); err == nil || strings.Contains(err.Error(), "s3cr3t") {
		t.Errorf("Validate = %v, want an error that does not quote the header", err)
	}
}
