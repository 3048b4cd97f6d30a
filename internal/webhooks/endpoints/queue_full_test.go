//go:build full

package endpoints_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

func TestQueueKeepsEventsOrderAndAttemptsOverAKill(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var tries atomic.Int32
	p := newPartners(t, func(_ http.ResponseWriter, r *http.Request, body string) bool {
		if body != "1" {
			return true
		}
		n := tries.Add(1)
		if n == 2 {
			<-r.Context().Done()
		}
		return n > 2
	})
	child := f.runChild()
	f.awaitRunners(1)
	e := f.queued(p, endpoints.Endpoint{Name: "ordered", Ordered: true})
	first := f.Write(numbered(1, "a", nil), numbered(2, "a", nil), numbered(3, "a", nil), numbered(4, "b", nil))[0].Row.ID
	meshtest.Await(t, "the other aggregate to pass, and the retry to hang", func() bool {
		depths, _ := hookqueue.Of(f.m).Depths(t.Context(), "*")
		return tries.Load() >= 2 && len(p.bodies("ordered")) > 0 && depths.Waiting[endpoints.SubscriptionOf(e.ID)] == 3
	})
	child.Kill()
	f.Write(numbered(5, "a", nil))
	f.run()
	p.await(t, "ordered", 5)
	f.awaitEmpty()
	rec, _, err := engine.Of(f.m).Ledger.Record(t.Context(), endpoints.SubscriptionOf(e.ID), first)
	if got := slices.Compact(p.bodies("ordered")); strings.Join(got, "") != "41235" || err != nil || rec.RetryCount != 1 || rec.Status != meshtype.RecordDispatched {
		t.Errorf("got order %q, record %+v, error %v; want 4 1 2 3 5, dispatched after 1 retry", got, rec, err)
	}
}

func TestFailingAndPausedEndpointsShowAtOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var well atomic.Bool
	p := newPartners(t, func(w http.ResponseWriter, r *http.Request, _ string) bool {
		if r.URL.Path == "/busy" {
			w.Header().Set("Retry-After", "3000")
		}
		return well.Load()
	})
	f.run()
	f.awaitRunners(1)
	down := endpoints.SubscriptionOf(f.queued(p, endpoints.Endpoint{Name: "down", AllTenants: true, MaxRetries: 1}).ID)
	busy := endpoints.SubscriptionOf(f.queued(p, endpoints.Endpoint{Name: "busy", Tenant: "busy", Types: []string{"order.created"}}).ID)
	toBusy := map[string]string{"tenant": "busy"}
	f.Write(numbered(1, "a", toBusy), numbered(2, "b", nil), numbered(3, "c", nil))
	gauge := func(name, of string) float64 {
		return promtest.Gather(t, f.metrics)[`jetmesh_webhook_endpoint_`+name+`{endpoint="default",subscription="`+of+`"}`]
	}
	meshtest.Await(t, "both states in the metrics", func() bool {
		return gauge("failing", down) == 1 && gauge("paused_until_seconds", busy) > float64(time.Now().Unix()+2000)
	})
	well.Store(true)
	f.Write(numbered(4, "d", toBusy))
	meshtest.Await(t, "the recovery", func() bool { return gauge("failing", down) == 0 })
	if got := p.bodies("busy"); len(got) > 0 {
		t.Errorf("sent during the pause: %q", got)
	}
	if _, err := f.states.Enable(t.Context(), busy, endpoints.StateKey, "ann", ""); err != nil {
		t.Fatal(err)
	}
	p.await(t, "busy", 1)

	// An operator's pause holds a queue like any subscription.
	if s, err := engine.Of(f.m).Registry.PauseSubscription(t.Context(), down, time.Now().Add(time.Hour), ""); err != nil || s.Queue.PausedUntil.IsZero() {
		t.Fatalf("PauseSubscription = %+v, %v; want a paused queue", s, err)
	}
	f.Write(numbered(5, "e", toBusy))
	p.await(t, "busy", 2)
	if got := p.bodies("down"); len(got) != 1 {
		t.Errorf("sent during the operator's pause: %q", got)
	}
	if _, err := engine.Of(f.m).Registry.ResumeSubscription(t.Context(), down); err != nil {
		t.Fatal(err)
	}
	p.await(t, "down", 2)
}

func TestHangingQueueHoldsOnlyItsShareOfMemory(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	enqueue := func(queue string, size int) {
		e := meshtest.Event("webhook")
		e.ID = uuid.NewString()
		e.Source = "test"
		e.Time = time.Now()
		e.Payload = make([]byte, size)
		if err := hookqueue.Of(f.m).Enqueue(t.Context(), queue, e, ""); err != nil {
			t.Fatal(err)
		}
	}
	const share = 16 // events of 256 KiB
	for range share + 2 {
		enqueue("hook_hangs", 256<<10)
	}
	var hanging, delivered atomic.Int32
	outage, end := context.WithCancel(t.Context())
	defer end()
	handler := &hookqueue.Handler{Concurrency: 16, Batch: 100, Handle: func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Subscription == "hook_hangs" {
			hanging.Add(1)
			<-outage.Done()
		}
		delivered.Add(1)
		return nil
	}}
	runner := hookqueue.NewRunner(f.m, 0, func(string) *hookqueue.Handler { return handler })
	f.Run("runner of queues", func(ctx context.Context) error { runner.Run(ctx); return nil })
	meshtest.Await(t, "deliveries to hang", func() bool { return hanging.Load() >= share })
	enqueue("hook_well", 1)
	meshtest.Await(t, "the other queue's event", func() bool { return delivered.Load() == 1 })
	if n := hanging.Load(); n != share {
		t.Errorf("%d payloads are held, want %d", n, share)
	}
	end()
	meshtest.Await(t, "all events", func() bool { return delivered.Load() == share+3 })
}
