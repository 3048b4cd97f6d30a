//go:build full

package hookqueue_test

import (
	"sync"
	"testing"
	"time"

	"jetmesh/internal/webhooks/hookqueue"
)

func TestOrderedQueueTakesEventsAtOnceWhileItsGapCloses(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	w, start := hookqueue.NewWriter(f.m), time.Now()
	if err := f.AddGap(ctx, testQueue, hookqueue.Gap{Consumer: "webhook", Source: "test", Since: start, Until: start, Holds: true}); err != nil {
		t.Fatal(err)
	}
	write := func(published time.Time) {
		if err := w.Write(ctx, testQueue, true, numbered("a", 0), published, published); err != nil {
			t.Errorf("the router is held up: %v", err)
		}
	}
	read := func() hookqueue.Gap {
		gaps, err := f.Gaps(ctx)
		if err != nil || len(gaps[testQueue]) != 1 {
			t.Fatalf("got the gaps %+v and error %v, want one gap", gaps, err)
		}
		return gaps[testQueue][0]
	}
	closes := func(g hookqueue.Gap) bool {
		g.After++
		rest, err := f.AdvanceGap(ctx, testQueue, g, g.Events, true)
		if err != nil {
			t.Fatal(err)
		}
		return !rest.Holds
	}

	g := read()
	var writing sync.WaitGroup
	for range 64 {
		writing.Go(func() { write(time.Now()) })
	}
	writing.Wait()
	if closes(g) || read().Events != 64 || read().After != 1 {
		t.Fatalf("got %+v after a refill that has missed 64 events", read())
	}
	write(start.Add(-time.Minute))
	if read().After != 0 {
		t.Errorf("got %+v, want the refill to begin again for an older event", read())
	}
	f.awaitDepth(0)
	if !closes(read()) {
		t.Fatal("the gap stays although no event has joined it")
	}
	write(time.Now())
	f.awaitDepth(1)
}
