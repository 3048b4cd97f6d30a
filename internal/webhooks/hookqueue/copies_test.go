//go:build full

package hookqueue_test

import (
	"strconv"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
)

func TestBacklogSharesTheLookupsOfFailureRecords(t *testing.T) {
	t.Parallel()
	const backlog = 400
	f := newFixture(t)
	for n := range backlog {
		f.enqueue(strconv.Itoa(n), 0)
	}
	lookups, err := f.m.Conn().SubscribeSync("$JS.API.STREAM.MSG.GET.KV_mesh-failures")
	if err != nil {
		t.Fatal(err)
	}
	f.run(f.far(10*time.Millisecond), nil)
	f.awaitDepth(0)
	if n, _, _ := lookups.Pending(); n == 0 || n > backlog/2 {
		t.Errorf("%d events took %d lookups", backlog, n)
	}
}

func TestOneFailureRecordInABacklogIsFound(t *testing.T) {
	t.Parallel()
	const backlog, skipped = 200, 150
	f := newFixture(t)
	for n := range backlog {
		if e := f.enqueue(strconv.Itoa(n), 0); n == skipped {
			record := &meshtype.Record{Subscription: testQueue, EventID: e.ID, Status: meshtype.RecordSkipped}
			if _, err := engine.Of(f.m).Ledger.Store(t.Context(), record, 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	f.run(f.connect(f.url), nil)
	f.awaitDepth(0)
	for n := range backlog {
		if sent := len(f.delivered(strconv.Itoa(n))) > 0; sent == (n == skipped) {
			t.Errorf("event %d was sent: %t", n, sent)
		}
	}
}

// A crash or a refill repeats an aggregate's events, and only one that has failed once has a record.
func TestOrderedQueueRepeatsAnEventThatHasSucceededAfterAFailure(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.enqueue("a", 0)
	record := &meshtype.Record{Subscription: testQueue, EventID: f.enqueue("a", 1).ID, Status: meshtype.RecordDispatched, RetryCount: 1}
	if _, err := engine.Of(f.m).Ledger.Store(t.Context(), record, 0); err != nil {
		t.Fatal(err)
	}
	f.run(f.connect(f.url), nil)
	f.awaitDepth(0)
	f.wantInOrder("a", 2)
}
