//go:build full

package hookqueue_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/webhooks/hookqueue"
)

// If the follower's copy went first, a crash would send the slow event again as the last one of its aggregate.
func TestSlowEventIsDeletedBeforeItsFollowerStarts(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.enqueue("a", 0)
	stream, err := f.m.JetStream().Stream(t.Context(), f.names().Queues())
	if err != nil {
		t.Fatal(err)
	}
	var begun atomic.Bool
	slow, answer := context.WithCancel(t.Context())
	defer answer()
	f.run(f.far(100*time.Millisecond), func(aggregate string, n int) error {
		switch {
		case aggregate == "b": // the follower has been read
			answer()
		case n == 0:
			begun.Store(true)
			<-slow.Done()
		default:
			if _, err := stream.GetMsg(t.Context(), 1); !errors.Is(err, jetstream.ErrMsgNotFound) {
				t.Errorf("reading the first copy: got %v, want ErrMsgNotFound", err)
			}
		}
		return nil
	})
	meshtest.Await(t, "the first delivery", begun.Load)
	time.Sleep(hookqueue.FreshFor) // its copy expires
	f.enqueue("a", 1)
	f.enqueue("b", 0)
	f.awaitDepth(0)
	f.wantInOrder("a", 2)
}

func TestQueueKeepsItsOrderWhenItsLeaderIsKilled(t *testing.T) {
	t.Parallel()
	const aggregates, each = 3, 100
	cluster := natstest.Cluster(t)
	f := newFixtureAt(t, cluster.URL(), 3)
	for i := range each {
		for a := range aggregates {
			f.enqueue(aggregateOf(a), i)
		}
	}
	killed := make(chan struct{})
	f.run(f.connect(f.url), func(_ string, n int) error {
		if n == each/3 {
			select {
			case <-killed:
			case <-t.Context().Done():
			}
		}
		return nil
	})
	leader := cluster.StreamLeader(f.names().Queues())
	meshtest.Await(t, "a third of the events", func() bool { return len(f.delivered(aggregateOf(0))) == each/3 })
	leader.Kill()
	close(killed)
	f.awaitDepth(0)
	for a := range aggregates {
		var first []int // an event may be sent twice
		for _, n := range f.delivered(aggregateOf(a)) {
			if !slices.Contains(first, n) {
				first = append(first, n)
			}
		}
		if len(first) != each || !slices.IsSorted(first) {
			t.Errorf("aggregate %d got %v, want %d events, first delivered in order", a, f.delivered(aggregateOf(a)), each)
		}
	}
}
