//go:build full

package webhook_test

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// arrivals are when requests came.
type arrivals struct {
	mu sync.Mutex
	at []time.Time
}

func (a *arrivals) note() (n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at = append(a.at, time.Now())
	return len(a.at)
}

// A receiver that asks for a pause gets one, from all events; none of those that wait spends an attempt.
func TestRetryAfterPausesTheWholeEndpoint(t *testing.T) {
	t.Parallel()
	const pause = 2 * time.Second
	env := meshtest.New(t)
	var came arrivals
	r := newReceiver(t, func(w http.ResponseWriter, _ *http.Request, _ int) {
		if came.note() == 1 {
			w.Header().Set("Retry-After", "2")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{Endpoint: endpoint(r.URL), Backoff: quick}))
	first := env.Write(meshtest.Event("webhook"))[0].Row.ID
	// Its status is failed only during the pause.
	meshtest.Await(t, "the first event to fail", func() bool { row, _ := env.Row(first); return row.RetryCount > 0 })
	var others []string
	for range 5 {
		others = append(others, env.Write(meshtest.Event("webhook"))[0].Row.ID)
	}
	for _, id := range others {
		if row := env.AwaitStatus(id, outbox.StatusDispatched); row.RetryCount != 0 {
			t.Errorf("retry count = %d, want 0", row.RetryCount)
		}
	}
	if row := env.AwaitStatus(first, outbox.StatusDispatched); row.RetryCount != 1 {
		t.Errorf("the first event failed %d times, want 1", row.RetryCount)
	}
	came.mu.Lock()
	defer came.mu.Unlock()
	if early := came.at[1].Sub(came.at[0]); early < pause || len(came.at) != 7 {
		t.Errorf("got %d requests, the second after %s; want 7, the second after at least %s", len(came.at), early, pause)
	}
}

// An endpoint is sent no more in a second than it is said to take, after a first burst of as many.
//
//test:race
func TestRateLimitIsRespected(t *testing.T) {
	t.Parallel()
	const rate, events = 10, 30
	env := meshtest.New(t)
	var came arrivals
	r := newReceiver(t, func(http.ResponseWriter, *http.Request, int) { came.note() })
	to := endpoint(r.URL)
	to.Rate = rate
	env.Relay(outbox.RelayConfig{})
	began := time.Now()
	env.Handle(webhook.Subscription(webhook.Config{Endpoint: to}))
	for range events {
		env.Write(meshtest.Event("webhook"))
	}
	env.AwaitCount(outbox.StatusDispatched, events)
	came.mu.Lock()
	defer came.mu.Unlock()
	for i, at := range came.at {
		if least := time.Duration(i+1-rate) * time.Second / rate; at.Sub(began) < least-time.Millisecond {
			t.Errorf("request %d came after %s, want %s at least", i+1, at.Sub(began), least)
		}
	}
	if len(came.at) != events {
		t.Errorf("got %d requests, want %d", len(came.at), events)
	}
}
