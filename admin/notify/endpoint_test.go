//go:build full

package notify_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
	hooks "jetmesh/webhook"
)

// A receiver of events that answers 410 is disabled, and programs are told of it, once for each time.
func TestDisabledEndpointIsToldOfOnce(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m := meshOn(t, env.NC)
	var gone atomic.Bool
	gone.Store(true)
	customer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if gone.Load() {
			w.WriteHeader(http.StatusGone)
		}
	}))
	t.Cleanup(customer.Close)
	hook := newReceiver(t, nil)
	cfg := notify.Config{Mesh: m, HTTP: httpClient(t), Logger: env.Log}
	first, _ := start(t, cfg)
	second, _ := start(t, cfg)
	create(t, first, notify.Rule{Source: notify.SourceEndpointDisabled, Receivers: []notify.Receiver{webhook(hook)}})

	env.Relay(outbox.RelayConfig{})
	env.Handle(hooks.Subscription(hooks.Config{Mesh: m, Endpoint: hooks.Endpoint{
		URL: customer.URL + "/s3cr3t", Secrets: []hooks.Secret{{Value: "a secret of the tests"}}, AllowedHosts: []string{"127.0.0.1"},
	}}))
	for range 3 {
		env.Write(meshtest.Event("webhook"))
	}
	env.AwaitCount(outbox.StatusFailed, 3) // a late 410 would disable it again once it is enabled
	told := func(n int) {
		t.Helper()
		meshtest.Await(t, "the notifications", func() bool { return len(hook.of("default")) >= n })
		calm(t, m, first, second)
		if got := len(hook.of("default")); got != n {
			t.Fatalf("%d notifications, want %d", got, n)
		}
	}
	told(1)
	about := hook.of("default")[0]
	if about.Source != notify.SourceEndpointDisabled || about.Subscription != "webhook" || about.Status != "disabled" || !strings.Contains(about.ErrorMessage, "410") ||
		strings.Contains(about.ErrorMessage, "s3cr3t") || about.At.IsZero() {
		t.Errorf("got %+v, want the endpoint reported as disabled after a 410, without the secret", about)
	}

	// Enabled and disabled again, it is told of again.
	states := hooks.NewStates(m)
	if _, err := states.Enable(t.Context(), "webhook", "default", "ann", "they are back"); err != nil {
		t.Fatal(err)
	}
	calm(t, m, first, second)
	told(1)
	if _, err := states.Disable(t.Context(), "webhook", "default", "ann", "on their request"); err != nil {
		t.Fatal(err)
	}
	told(2)
	if last := hook.of("default")[1]; !strings.Contains(last.ErrorMessage, "disabled by ann: on their request") {
		t.Errorf("got %+v, want it to name ann and the reason", last)
	}
}
