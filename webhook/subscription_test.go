package webhook_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

const secret = "a secret of the tests"

// A receiver notes what it is sent, and answers as it is told.
type receiver struct {
	*httptest.Server
	mu     sync.Mutex
	got    []received
	answer func(w http.ResponseWriter, r *http.Request, n int) // n counts from 1; nil: 200
}

type received struct {
	*http.Request
	body []byte
	err  error // of Verify
}

func newReceiver(t *testing.T, answer func(http.ResponseWriter, *http.Request, int)) *receiver {
	r := &receiver{answer: answer}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, err := webhook.Verify(req, secret)
		r.mu.Lock()
		r.got = append(r.got, received{req, body, err})
		n := len(r.got)
		r.mu.Unlock()
		if r.answer != nil {
			r.answer(w, req, n)
		}
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *receiver) all() []received {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]received(nil), r.got...)
}

// endpoint is one on this machine, which may be busy.
func endpoint(url string) webhook.Endpoint {
	return webhook.Endpoint{
		URL: url, Secrets: []webhook.Secret{{Value: secret}}, AllowedHosts: []string{"127.0.0.1"}, ConnectTimeout: time.Minute, RequestTimeout: meshtest.Patience,
	}
}

func TestEventChoosesItsEndpoint(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	first, byType, named := newReceiver(t, nil), newReceiver(t, nil), newReceiver(t, nil)
	def := endpoint(first.URL)
	def.Headers = map[string]string{"Authorization": "Bearer of the default"}
	cfg := webhook.Config{Endpoint: def, Endpoints: map[string]webhook.Endpoint{
		"order.paid": {URL: byType.URL + "/paid"}, "billing": {URL: named.URL, Method: "PUT", Headers: map[string]string{"X-Team": "billing"}},
	}, MaxAttempts: 1}
	cfg.Endpoint.AllowedHosts = append(cfg.Endpoint.AllowedHosts, "localhost")
	strict := cfg
	strict.Consumer = "strict"
	strict.RefuseOverrides = true
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(cfg), webhook.Subscription(strict))
	write := func(consumer, eventType string, headers map[string]string) string {
		e := meshtest.Event(consumer)
		e.Type = eventType
		e.Headers = headers
		return env.Write(e)[0].Row.ID
	}
	// By id: who is sent it, and how.
	type sent struct {
		to     *receiver
		method string
		has    map[string]string
	}
	want := map[string]sent{
		write("webhook", "order.created", nil):                                                                                      {first, "POST", map[string]string{"Authorization": "Bearer of the default"}},
		write("webhook", "order.paid", nil):                                                                                         {byType, "POST", map[string]string{"Authorization": ""}},
		write("webhook", "order.paid", map[string]string{"webhook.endpoint-key": "billing"}):                                        {named, "PUT", map[string]string{"X-Team": "billing", "Authorization": ""}},
		write("webhook", "a", map[string]string{"webhook.endpoint": named.URL + "/x", "Webhook.Method": "patch"}):                   {named, "PATCH", map[string]string{"Authorization": ""}},
		write("webhook", "a", map[string]string{"webhook.content-type": "text/plain", "webhook.header.x-A": "b"}):                   {first, "POST", map[string]string{"Content-Type": "text/plain", "X-A": "b"}},
		write("webhook", "a", map[string]string{"webhook.endpoint": strings.Replace(first.URL, "127.0.0.1", "[::ffff:7f00:1]", 1)}): {first, "POST", map[string]string{"Authorization": "Bearer of the default"}},
		write("webhook", "a", map[string]string{"webhook.signing-enabled": "false"}):                                                {first, "POST", map[string]string{webhook.HeaderSignature: ""}},
		write("strict", "a", map[string]string{"webhook.endpoint-key": "billing"}):                                                  {named, "PUT", nil},
	}
	unsent := write("webhook", "a", map[string]string{"webhook.enabled": "false"})
	dead := map[string]string{}
	for why, headers := range map[string]map[string]string{
		"not public":                    {"webhook.endpoint": "http://10.0.0.1/"},
		"not http or https":             {"webhook.endpoint": "file:///etc/passwd"},
		"is not a known webhook header": {"webhook.endpont": named.URL},
		"must be true":                  {"webhook.signing-enabled": "no"},
		"shorter than 8 bytes":          {"webhook.secret": "hunter2"},
		"is reserved":                   {"webhook.header.Host": "x"},
		"must be one of":                {"webhook.method": "TRACE"},
		"not configured":                {"webhook.endpoint-key": "nobody"},
	} {
		dead[write("webhook", "a", headers)] = why
	}
	for _, name := range []string{"webhook.endpoint", "webhook.secret", "webhook.signing-enabled"} {
		dead[write("strict", "a", map[string]string{name: "true"})] = name + " is not allowed"
	}
	for id, s := range want {
		env.AwaitStatus(id, outbox.StatusDispatched)
		n := 0
		for _, r := range []*receiver{first, byType, named} {
			for _, got := range r.all() {
				if got.Header.Get(webhook.HeaderEventID) != id {
					continue
				}
				n++
				if r != s.to || got.Method != s.method || got.err != nil && s.has[webhook.HeaderSignature] != "" {
					t.Errorf("%s %s arrived at %s (verification error %v), want %s at %s", got.Method, got.RequestURI, r.URL, got.err, s.method, s.to.URL)
				}
				for name, value := range s.has {
					if have := got.Header.Get(name); have != value {
						t.Errorf("%s: %q, want %q", name, have, value)
					}
				}
			}
		}
		if n != 1 {
			t.Errorf("got %d requests for %+v, want 1", n, s)
		}
	}
	env.AwaitStatus(unsent, outbox.StatusDispatched)
	for id, why := range dead {
		if row := env.AwaitStatus(id, outbox.StatusFailed); !strings.Contains(row.ErrorMessage, why) || row.NextRetryAt != nil {
			t.Errorf("want a dead letter that says %q, got %s", why, row.ErrorMessage)
		}
	}
}

// An endpoint that is gone keeps its events until somebody enables it, in every process.
func TestEndpointThatIsGoneIsDisabledAndKeepsItsEvents(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var back atomic.Bool
	r := newReceiver(t, func(w http.ResponseWriter, _ *http.Request, _ int) {
		if !back.Load() {
			w.WriteHeader(http.StatusGone)
		}
	})
	env.Relay(outbox.RelayConfig{})
	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	cfg := webhook.Config{Endpoint: endpoint(r.URL), Mesh: m}
	_, stop := env.Handle(webhook.Subscription(cfg))
	first := env.Write(meshtest.Event("webhook"))[0].Row.ID
	if row := env.AwaitStatus(first, outbox.StatusFailed); row.ErrorCode != webhook.CodeGone {
		t.Errorf("error code = %s, want CodeGone", row.ErrorCode)
	}
	states := webhook.NewStates(m)
	meshtest.Await(t, "the endpoint to be disabled", func() bool {
		st, err := states.Get(t.Context(), "webhook", "default")
		return err == nil && st.Disabled && strings.Contains(st.Reason, "410")
	})
	stop()
	env.Handle(webhook.Subscription(cfg))
	var waiting []string
	for range 3 {
		waiting = append(waiting, env.Write(meshtest.Event("webhook"))[0].Row.ID)
	}
	for _, id := range waiting {
		if row := env.AwaitStatus(id, outbox.StatusFailed); row.ErrorCode != webhook.CodeDisabled || row.RetryCount != 0 || row.NextRetryAt == nil {
			t.Errorf("row = %+v, want it postponed with CodeDisabled and no retries", row)
		}
	}
	if n := len(r.all()); n != 1 {
		t.Errorf("got %d requests, want 1", n)
	}
	all, err := states.All(t.Context())
	if err != nil || len(all) != 1 || all[0].Subscription != "webhook" || all[0].Endpoint != "default" || !all[0].Disabled {
		t.Errorf("All = %+v, %v; want only the default endpoint, disabled", all, err)
	}
	back.Store(true)
	if _, err := states.Enable(t.Context(), "webhook", "default", "ops", "mended"); err != nil {
		t.Fatal(err)
	}
	op := operator.Operator{DB: env.Pool, Mesh: m}
	for _, id := range append(waiting, first) {
		meshtest.Await(t, "a replay that finds the endpoint enabled", func() bool {
			row, _ := env.Row(id)
			if row.Status == outbox.StatusFailed {
				op.Replay(t.Context(), id, operator.Action{})
			}
			return row.Status == outbox.StatusDispatched
		})
	}
}
