//go:build full

package webhook_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// One event's request is unanswered, and the others wait for the endpoint's rate or slots.
func TestOnlyARequestInFlightIsReportedAsRunning(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var requests atomic.Int64
	r := newReceiver(t, func(_ http.ResponseWriter, req *http.Request, _ int) {
		requests.Add(1)
		<-t.Context().Done()
	})
	to := endpoint(r.URL)
	to.Concurrency = 2
	to.Rate = 1.0 / 200
	to.RequestTimeout = 2 * time.Minute
	env.Write(meshtest.Event("webhook"), meshtest.Event("webhook"), meshtest.Event("webhook"))
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(webhook.Subscription(webhook.Config{Endpoint: to}))
	bucket := kv.Open(m.JetStream(), m.Names.FloorsBucket())
	var runs []roster.Run
	meshtest.Await(t, "a run to be reported", func() bool {
		processes, _ := roster.List(t.Context(), bucket, time.Now())
		runs = roster.Runs(processes, time.Now())
		return len(runs) > 0 && requests.Load() > 0
	})
	if len(runs) != 1 {
		t.Errorf("got %+v, want only the request in flight", runs)
	}
}
