//go:build full

package hookqueue_test

import (
	"strconv"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

func TestEventsBeyondAFullQueueCountAsWaiting(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	if _, err := engine.Of(f.m).Topology.ChangeStreams(t.Context(), mesh.Topology{WebhookQueueDepth: 2}, nil); err != nil {
		t.Fatal(err)
	}
	w, published := hookqueue.NewWriter(f.m), time.Now().Add(-time.Hour)
	var counting sync.WaitGroup
	counting.Go(func() { w.Run(t.Context()) })
	t.Cleanup(counting.Wait)
	for i := range 7 {
		if err := w.Write(t.Context(), testQueue, false, numbered("a", i), published, published); err != nil {
			t.Fatal(err)
		}
	}
	awaitWaiting := func(n int) {
		meshtest.Await(t, strconv.Itoa(n)+" waiting events", func() bool {
			waiting, _ := f.Waiting(t.Context(), testQueue)
			return waiting[testQueue] == n
		})
	}
	awaitWaiting(7)
	got, label := promtest.Gather(t, &hookqueue.Collector{Mesh: f.m}), `{subscription="`+testQueue+`"}`
	if got["jetmesh_webhook_queue_waiting_events"+label] != 7 || got["jetmesh_webhook_queue_oldest_age_seconds"+label] < 3500 {
		t.Errorf("got metrics %v, want 7 waiting events, the oldest at least 3500 s old", got)
	}

	gaps, err := f.Gaps(t.Context())
	if err == nil {
		_, err = f.AdvanceGap(t.Context(), testQueue, gaps[testQueue][0], 3, false)
	}
	if err != nil {
		t.Fatal(err)
	}
	awaitWaiting(4)
}

func TestMetricsOfManyQueuesAreBoundedAndShowTheOldest(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for i := 205; i > 0; i-- { // the oldest is listed last
		if err := f.Enqueue(t.Context(), "hook_"+strconv.Itoa(1000+i), numbered("a", i), ""); err != nil {
			t.Fatal(err)
		}
	}
	got := promtest.Gather(t, &hookqueue.Collector{Mesh: f.m})
	_, dated := got[`jetmesh_webhook_queue_oldest_age_seconds{subscription="(other)"}`]
	if others := got[`jetmesh_webhook_queue_waiting_events{subscription="(other)"}`]; len(got) != 2*201 || others != 5 || !dated {
		t.Errorf("got %d series and %v other events (with an age: %v), want 402 and 5, with an age", len(got), others, dated)
	}
}
