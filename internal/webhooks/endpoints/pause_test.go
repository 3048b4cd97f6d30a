//go:build full

package endpoints_test

import (
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/webhooks/endpoints"
)

// The second event's handler starts at once, and waits for the endpoint's rate until the pause has begun.
func TestPauseHoldsAQueuedRequestThatWaitsForTheRate(t *testing.T) {
	t.Parallel()
	const interval = 4 * time.Second
	f := newFixture(t)
	var paused atomic.Bool
	p := newPartners(t, func(http.ResponseWriter, *http.Request, string) bool {
		if paused.Load() {
			t.Error("a request was sent during the pause")
		}
		return true
	})
	e := endpoints.Endpoint{Name: "slow", Settings: settings(p.URL + "/slow")}
	e.Settings.Rate = 1 / interval.Seconds()
	f.run()
	f.awaitRunners(1)
	e = f.create(e)
	if err := f.registry.Place(t.Context(), &e); err != nil {
		t.Fatal(err)
	}
	f.Write(numbered(1, "a", nil), numbered(2, "b", nil))
	meshtest.Await(t, "the first request", func() bool { return len(p.bodies("slow")) > 0 })
	name := endpoints.SubscriptionOf(e.ID)
	if _, err := engine.Of(f.m).Registry.PauseSubscription(t.Context(), name, time.Now().Add(time.Hour), ""); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Second) // within which a pause reaches every process
	paused.Store(true)
	time.Sleep(interval - time.Second)
	paused.Store(false)
	if _, err := engine.Of(f.m).Registry.ResumeSubscription(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	p.await(t, "slow", 2)
}

func TestEnableSendsTheEventThatGotRetryAfter(t *testing.T) {
	t.Parallel()
	for name, owner := range map[string]bool{"owner": true, "queue": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var asked atomic.Bool
			p := newPartners(t, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
				w.Header().Set("Retry-After", "3000")
				return asked.Swap(true)
			})
			f := newFixture(t)
			f.run()
			e := f.queued(p, endpoints.Endpoint{Name: "busy", Ordered: true, Owner: owner})
			f.Write(numbered(1, "a", nil), numbered(2, "a", nil))
			name := endpoints.SubscriptionOf(e.ID)
			meshtest.Await(t, "the pause", func() bool {
				st, _ := f.states.Get(t.Context(), name, endpoints.StateKey)
				return !st.PausedUntil.IsZero()
			})
			f.Write(numbered(3, "b", nil))
			meshtest.Await(t, "an event that waits for the pause to end", func() bool {
				return promtest.Gather(t, f.metrics)[`jetmesh_webhook_postponed_total{endpoint="default",reason="unavailable",subscription="`+name+`"}`] > 0
			})
			if _, err := f.states.Enable(t.Context(), name, endpoints.StateKey, "ann", ""); err != nil {
				t.Fatal(err)
			}
			p.await(t, "busy", 3)
			if got := p.bodies("busy"); slices.Index(got, "1") > slices.Index(got, "2") {
				t.Errorf("got %q, want 1 before 2", got)
			}
		})
	}
}
