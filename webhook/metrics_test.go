//go:build full

package webhook_test

import (
	"net/http"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestMetricsCoverEachEndpoint(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	r := newReceiver(t, func(w http.ResponseWriter, req *http.Request, _ int) {
		switch req.URL.Path {
		case "/gone":
			w.WriteHeader(http.StatusGone)
		case "/bad":
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	main := endpoint(r.URL)
	main.AllowedHosts = append(main.AllowedHosts, "localhost")
	gone, bad, off := endpoint(r.URL+"/gone"), endpoint(r.URL+"/bad"), endpoint(r.URL)
	bad.RetryClientErrors = new(false)
	off.Enabled = new(false)
	metrics := webhook.NewMetrics()
	env.Relay(outbox.RelayConfig{})
	_, stop := env.Handle(webhook.Subscription(webhook.Config{
		Endpoint: main, Endpoints: map[string]webhook.Endpoint{"gone": gone, "bad": bad, "off": off}, Metrics: metrics,
	}))
	for _, sent := range []struct{ eventType, url, status string }{
		{"fine", "", outbox.StatusDispatched}, {"bad", "", outbox.StatusFailed}, {"off", "", outbox.StatusFailed},
		{"gone", "", outbox.StatusFailed}, {"gone", "", outbox.StatusFailed}, // the second waits
		// Another host than the endpoint's: it is not disabled, since only one of its URLs is gone.
		{"fine", "http://localhost" + r.URL[len("http://127.0.0.1"):] + "/gone", outbox.StatusFailed},
		{"fine", "http://localhost" + r.URL[len("http://127.0.0.1"):] + "/", outbox.StatusDispatched},
	} {
		event := meshtest.Event("webhook")
		event.Type = sent.eventType
		if sent.url != "" {
			event.Headers = map[string]string{"webhook.endpoint": sent.url}
		}
		env.AwaitStatus(env.Write(event)[0].Row.ID, sent.status)
	}
	got := promtest.Gather(t, metrics)
	want := map[string]float64{}
	add := func(name, endpoint, more string, value float64) {
		want["jetmesh_webhook_"+name+`{endpoint="`+endpoint+`",`+more+`subscription="webhook"}`] = value
	}
	for _, endpoint := range []string{"default", "bad", "gone", "off", "(event)"} {
		for _, outcome := range []string{"succeeded", "status", "gone", "timeout", "network", "refused", "uncounted"} {
			add("attempts_total", endpoint, `outcome="`+outcome+`",`, 0)
		}
		for _, reason := range []string{"disabled", "unavailable", "busy"} {
			add("postponed_total", endpoint, `reason="`+reason+`",`, 0)
		}
	}
	add("attempts_total", "default", `outcome="succeeded",`, 1)
	add("attempts_total", "bad", `outcome="status",`, 1)
	add("attempts_total", "gone", `outcome="gone",`, 1)
	add("attempts_total", "(event)", `outcome="gone",`, 1)
	add("attempts_total", "(event)", `outcome="succeeded",`, 1)
	add("postponed_total", "gone", `reason="disabled",`, 1)
	add("postponed_total", "off", `reason="disabled",`, 1)
	for endpoint, requests := range map[string]float64{"default": 1, "bad": 1, "gone": 1, "(event)": 2} {
		add("attempt_seconds", endpoint, "", requests)
	}
	for endpoint, disabled := range map[string]float64{"default": 0, "bad": 0, "gone": 1, "off": 1} {
		add("endpoint_disabled", endpoint, "", disabled)
	}
	promtest.Check(t, got, want)
	if len(got) != len(want) {
		t.Errorf("got series %v, want only %v", got, want)
	}
	stop()
	if got := promtest.Gather(t, metrics); len(got) != 0 {
		t.Errorf("series after the subscription ended = %v, want none", got)
	}
}
