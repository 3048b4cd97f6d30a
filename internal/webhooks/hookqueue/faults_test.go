//go:build full

package hookqueue_test

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

// A lossyDialer makes connections that lose the answer to the first request to each of some subjects. The request takes effect.
type lossyDialer struct {
	mu       sync.Mutex
	subjects []string // prefixes
}

func (d *lossyDialer) Dial(network, address string) (net.Conn, error) {
	c, err := net.Dial(network, address)
	return lossyConn{c, d}, err
}

func (d *lossyDialer) left() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.subjects)
}

type lossyConn struct {
	net.Conn
	d *lossyDialer
}

// Write spoils the reply subject.
func (c lossyConn) Write(p []byte) (int, error) {
	c.d.mu.Lock()
	p = bytes.Clone(p)
	c.d.subjects = slices.DeleteFunc(c.d.subjects, func(subject string) bool {
		_, rest, _ := bytes.Cut(p, []byte("PUB "+subject))
		_, reply, found := bytes.Cut(rest, []byte(" _"))
		if found {
			reply[0] = 'x'
		}
		return found
	})
	c.d.mu.Unlock()
	return c.Conn.Write(p)
}

func TestRequestsThatTimeOutButTookEffectRepeatNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	lossy := &lossyDialer{subjects: []string{
		f.names().QueueSubject(testQueue), "$JS.API.STREAM.MSG.DELETE." + f.names().Queues(),
		"$KV." + f.m.Names.FailuresBucket() + "." + testQueue, "$KV." + f.m.Names.FloorsBucket() + ".queues.shards",
	}}
	m := f.connect(f.url, nats.SetCustomDialer(lossy))
	var tries atomic.Int32
	f.run(m, func(_ string, n int) error {
		if n == 1 && tries.Add(1) == 1 {
			return mesh.RetryAfter(0, errors.New("not now"))
		}
		return nil
	})
	w, events := hookqueue.NewWriter(m), []mesh.Event{numbered("a", 0), numbered("a", 1), numbered("a", 2)}
	for _, e := range events {
		if err := w.Write(t.Context(), testQueue, false, e, e.Time, e.Time); err != nil {
			t.Fatal(err)
		}
	}
	f.awaitDepth(0)
	f.wantInOrder("a", 3)
	rec, _, err := engine.Of(f.m).Ledger.Record(t.Context(), testQueue, events[1].ID)
	if err != nil || rec.RetryCount != 1 || len(rec.Attempts) != 2 || len(lossy.left()) > 0 {
		t.Errorf("got record %+v, error %v, and no lost response for %q; want one retry, two attempts, and every response lost once", rec, err, lossy.left())
	}
}

func TestQueueKeepsItsOrderWhileItsLeaderChanges(t *testing.T) {
	t.Parallel()
	const aggregates, each = 3, 120
	cluster := natstest.Cluster(t)
	f := newFixtureAt(t, cluster.URL(), 3)
	turn := make(chan struct{}, aggregates*each)
	f.run(f.connect(f.url), func(string, int) error {
		select {
		case <-turn:
		case <-t.Context().Done():
		}
		return nil
	})
	for i := range each {
		for a := range aggregates {
			f.enqueue(aggregateOf(a), i)
		}
		if i%40 == 39 { // a backlog is sent during the election
			for range aggregates * 40 {
				turn <- struct{}{}
			}
			leader := slices.Index(cluster.All[:], cluster.StreamLeader(f.names().Queues()))
			cluster.LeadStream(f.names().Queues(), cluster.All[(leader+1)%3])
		}
	}
	meshtest.Await(t, "all turns to be taken", func() bool { return len(turn) == 0 })
	f.awaitDepth(0)
	for a := range aggregates {
		f.wantInOrder(aggregateOf(a), each)
	}
}
