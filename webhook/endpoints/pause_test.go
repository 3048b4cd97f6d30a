//go:build full

package endpoints_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/webhook/endpoints"
)

// The second event's handler starts at once, and waits for the endpoint's rate until the pause has begun.
func TestPauseHoldsAQueuedRequestThatWaitsForTheRate(t *testing.T) {
	t.Parallel()
	const interval = 4 * time.Second
	f := newQueueFixture(t)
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
	if _, err := f.m.PauseSubscription(t.Context(), name, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Second) // within which a pause reaches every process
	paused.Store(true)
	time.Sleep(interval - time.Second)
	paused.Store(false)
	if _, err := f.m.ResumeSubscription(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	p.await(t, "slow", 2)
}
