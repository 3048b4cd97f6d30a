//go:build full

package hookqueue_test

import (
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

// With one round trip for each event, this would take longer than the test waits.
func TestBacklogFarFromNATSIsReadAhead(t *testing.T) {
	t.Parallel()
	const each = 500
	f := newFixture(t)
	for i := range each {
		f.enqueue("blocked", i)
		f.enqueue("a", i)
		if i%3 == 0 { // the queue's sequences are irregular
			if err := f.Enqueue(t.Context(), "hook_other", numbered("other", i), ""); err != nil {
				t.Fatal(err)
			}
		}
	}
	f.run(f.far(100*time.Millisecond), func(aggregate string, _ int) error {
		if aggregate == "blocked" {
			return mesh.RetryAfter(time.Hour, errors.New("not now"))
		}
		return nil
	})
	f.awaitDepth(each)
	f.wantInOrder("a", each)
}

// A replica can announce a message before the leader shows it.
func TestEventThatTheLeaderShowsLateKeepsItsPlace(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hold := make(chan struct{})
	var holding atomic.Bool
	r := f.run(f.connect(f.url), func(aggregate string, _ int) error {
		if aggregate == "held" { // keeps the worker alive
			holding.Store(true)
			select {
			case <-hold:
			case <-t.Context().Done():
			}
		}
		return nil
	})
	f.enqueue("held", 0)
	meshtest.Await(t, "the first delivery", holding.Load)
	answers, err := f.m.Conn().SubscribeSync("$JS.API.STREAM.MSG.GET." + f.names().Queues())
	if err == nil {
		err = f.m.Conn().Flush()
	}
	if err != nil {
		t.Fatal(err)
	}
	r.Announce(testQueue, 2)
	if _, err := answers.NextMsgWithContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.awaitDepth(1) // the server answers requests in turn
	f.enqueue("a", 0)
	f.enqueue("a", 1)
	meshtest.Await(t, "a delivery", func() bool { return len(f.delivered("a")) > 0 })
	close(hold)
	f.awaitDepth(0)
	f.wantInOrder("a", 2)
}

func TestEventThatIsRemovedWhileItWaitsIsNotSent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for i := range 3 {
		f.enqueue("a", i)
	}
	var removed atomic.Bool
	f.run(f.m, func(aggregate string, n int) error {
		if aggregate == "a" && n == 0 && !removed.Load() {
			return mesh.RetryAfter(100*time.Millisecond, errors.New("not now"))
		}
		return nil
	})
	f.enqueue("b", 0)
	meshtest.Await(t, "the followers to be read", func() bool { return len(f.delivered("b")) == 1 })
	stream, err := f.m.JetStream().Stream(t.Context(), f.names().Queues())
	if err == nil {
		err = stream.DeleteMsg(t.Context(), 2)
	}
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(hookqueue.FreshFor) // the copy that was read ahead expires
	removed.Store(true)
	f.awaitDepth(0)
	if got := f.delivered("a"); len(got) != 2 || got[1] != 2 {
		t.Errorf("delivered %v, want two deliveries, the second of event 2", got)
	}
}

func aggregateOf(i int) string { return "a" + strconv.Itoa(i) }
