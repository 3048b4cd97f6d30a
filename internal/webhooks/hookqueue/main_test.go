//go:build full

package hookqueue_test

import (
	"context"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/bench/delay"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(m.Run))
}

const testQueue = "hook_test"

// A fixture is a mesh with queues, and a ledger of what its runners have delivered.
type fixture struct {
	hookqueue.Store
	t   *testing.T
	m   *mesh.Mesh
	url string

	mu  sync.Mutex
	got map[string][]int // by aggregate
}

func newFixture(t *testing.T) *fixture {
	server, _ := natstest.Start(t)
	return newFixtureAt(t, server.URL(), 1)
}

func newFixtureAt(t *testing.T, url string, replicas int) *fixture {
	f := &fixture{t: t, url: url, got: map[string][]int{}}
	f.m = f.connect(url)
	f.Store = hookqueue.Of(f.m)
	err := engine.Of(f.m).Topology.ApplyTopology(t.Context(), mesh.Topology{Replicas: replicas, MaxBytes: 256 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *fixture) names() hookstream.Names { return hookstream.Of(f.m.Names) }

func (f *fixture) connect(url string, opts ...nats.Option) *mesh.Mesh {
	f.t.Helper()
	nc, err := mesh.Connect(url, opts...)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(nc.Close)
	meshtest.Await(f.t, "a connection", nc.IsConnected)
	m, err := mesh.New(nc, mesh.Config{Logger: meshtest.Logger(f.t).Level(zerolog.WarnLevel)})
	if err != nil {
		f.t.Fatal(err)
	}
	return m
}

// far connects to the server from a distance.
func (f *fixture) far(roundTrip time.Duration) *mesh.Mesh {
	f.t.Helper()
	proxy, url, err := delay.NATS(f.url, roundTrip)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(proxy.Close)
	return f.connect(url)
}

// run delivers in order until the test ends. answer may be nil.
func (f *fixture) run(m *mesh.Mesh, answer func(aggregate string, n int) error) *hookqueue.Runner {
	h := &hookqueue.Handler{MaxRetries: 1000, Concurrency: 16, Batch: 1, Ordered: true, Handle: func(_ context.Context, d mesh.Delivery[[]byte]) error {
		n, _ := strconv.Atoi(string(d.Data))
		if answer != nil {
			if err := answer(d.AggregateID, n); err != nil {
				return err
			}
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.got[d.AggregateID] = append(f.got[d.AggregateID], n)
		return nil
	}}
	r := hookqueue.NewRunner(m, time.Second, func(string) *hookqueue.Handler { return h })
	var running sync.WaitGroup
	running.Go(func() { r.Run(f.t.Context()) })
	f.t.Cleanup(running.Wait)
	return r
}

func numbered(aggregate string, n int) mesh.Event {
	e := meshtest.Event("webhook")
	e.ID = uuid.NewString()
	e.Source = "test"
	e.Time = time.Now()
	e.AggregateID = aggregate
	e.Payload = []byte(strconv.Itoa(n))
	return e
}

func (f *fixture) enqueue(aggregate string, n int) mesh.Event {
	f.t.Helper()
	e := numbered(aggregate, n)
	meshtest.Await(f.t, "the event to be stored", func() bool { return f.Enqueue(f.t.Context(), testQueue, e, "") == nil })
	return e
}

func (f *fixture) delivered(aggregate string) []int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.got[aggregate])
}

func (f *fixture) awaitDepth(n int) {
	f.t.Helper()
	meshtest.Await(f.t, strconv.Itoa(n)+" events in the queue", func() bool {
		depths, err := f.Depths(f.t.Context(), testQueue)
		return err == nil && depths.Waiting[testQueue] == n
	})
}

// wantInOrder checks that an aggregate's events 0 to n-1 were delivered once each.
func (f *fixture) wantInOrder(aggregate string, n int) {
	f.t.Helper()
	if got := f.delivered(aggregate); len(got) != n || !slices.IsSorted(got) || len(slices.Compact(got)) != n {
		f.t.Errorf("aggregate %s: want 0 to %d, got %v", aggregate, n-1, f.delivered(aggregate))
	}
}
