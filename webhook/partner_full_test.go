//go:build full

package webhook_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestAnswerAboutOneEventIsNoEvidenceAgainstTheEndpoint(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	r := newReceiver(t, func(w http.ResponseWriter, r *http.Request, _ int) {
		var status int
		fmt.Sscan(r.Header.Get("Webhook-Aggregate-Id"), &status)
		w.WriteHeader(status)
	})
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Owner(webhook.TapConfig{Name: "billing", Consumers: []string{"billing"}, Endpoint: endpoint(r.URL), Mesh: m, MaxAttempts: 1, Unordered: true})...)
	failsAfter := func(statuses ...string) bool {
		for _, status := range statuses {
			e := meshtest.Event("billing")
			e.AggregateID = status
			env.AwaitStatus(env.Write(e)[0].Row.ID, outbox.StatusFailed)
		}
		st, err := webhook.NewStates(m).Get(t.Context(), "billing", "default")
		if err != nil {
			t.Fatal(err)
		}
		return st.Disabled || !st.FailingSince.IsZero()
	}
	if failsAfter("422", "410", "422", "400", "409", "413") {
		t.Error("rejected events count against the endpoint")
	}
	if !failsAfter("502", "502", "502", "400") {
		t.Error("an endpoint that is down is not reported")
	}
	if failsAfter("422") {
		t.Error("an owner that rejects an event is still reported as down")
	}
}

// Many receivers answer 400 to a signature that they cannot verify.
func TestEndpointThatRefusesEveryNewEventIsFailingButStaysEnabled(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	r := newReceiver(t, func(w http.ResponseWriter, r *http.Request, _ int) {
		if r.Header.Get("Webhook-Aggregate-Id") != "good" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	e := endpoint(r.URL)
	e.DisableAfter = 100 * time.Millisecond
	s := newSender(t, webhook.TapConfig{Endpoint: e, Mesh: m})
	stateAfter := func(requests, attempt int, aggregate string) webhook.State {
		for range requests {
			d := mesh.Delivery[[]byte]{Event: meshtest.Event("webhook"), Attempt: attempt}
			d.AggregateID = aggregate
			_ = s.Handle(t.Context(), d) // only the state matters
		}
		st, err := webhook.NewStates(m).Get(t.Context(), "partner", "default")
		if err != nil {
			t.Fatal(err)
		}
		return st
	}
	stateAfter(9, 1, "bad")
	stateAfter(1, 1, "good")
	stateAfter(9, 1, "bad")
	if st := stateAfter(30, 2, "bad"); !st.FailingSince.IsZero() {
		t.Errorf("after some refused events and their retries: %+v, want not failing", st)
	}
	if st := stateAfter(30, 1, "bad"); st.FailingSince.IsZero() || st.Disabled || st.FailedFor > 0 {
		t.Errorf("after many refused events: %+v, want failing with no time counted", st)
	}
	if st := stateAfter(1, 1, "good"); !st.FailingSince.IsZero() {
		t.Errorf("state after a success = %+v, want not failing", st)
	}
}

func TestOnlyOwnersGetTheEventsHeaders(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	owner := newReceiver(t, func(w http.ResponseWriter, r *http.Request, _ int) { fmt.Fprint(w, r.Header) })
	tap := newReceiver(t, nil)
	attempts := make(chan *webhook.Attempt, 10)
	env.Relay(outbox.RelayConfig{})
	env.Handle(append(
		webhook.Owner(webhook.TapConfig{Name: "billing", Consumers: []string{"billing"}, Endpoint: endpoint(owner.URL), Observe: func(a *webhook.Attempt) { attempts <- a }}),
		webhook.Tap(webhook.TapConfig{Name: "partner", Consumers: []string{"billing"}, Endpoint: endpoint(tap.URL)})...)...)
	e := meshtest.Event("billing")
	e.Headers = map[string]string{"version": "2", "user": "Jürgen s3cr3t", "Webhook.Secret": "never to be sent", "long": strings.Repeat("x", 9000)}
	env.AwaitStatus(env.Write(e)[0].Row.ID, outbox.StatusDispatched)
	meshtest.Await(t, "the tap's request", func() bool { return len(tap.all()) > 0 })
	got := owner.all()[0].Header
	if got.Get("Webhook-Header-Version") != "2" || got.Get("Webhook-Header-User") != "J%C3%BCrgen%20s3cr3t" || strings.Contains(fmt.Sprint(got), "never") ||
		got.Get("Webhook-Header-Long") != "" || got.Get("Webhook-Headers-Omitted") != "1" {
		t.Errorf("the owner got %v, want the event's headers escaped, without webhook.* and the long one", got)
	}
	if got := fmt.Sprint(tap.all()[0].Header); strings.Contains(got, "Webhook-Header-") {
		t.Errorf("the tap got %v, want none of the event's headers", got)
	}
	if a := <-attempts; a.RequestHeaders()["Webhook-Header-Version"] != "…" || strings.Contains(fmt.Sprint(a, a.RequestHeaders()), "s3cr3t") {
		t.Errorf("logged %v with headers %v, want the event's header values masked", a, a.RequestHeaders())
	}
}
