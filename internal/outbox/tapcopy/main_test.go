package tapcopy_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) {
	meshtest.Tuning.Lease = 15 * time.Second
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

var placed = mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}

type env struct {
	*meshtest.Env
	t *testing.T
}

func newEnv(t *testing.T) *env { return &env{meshtest.New(t), t} }

func (e *env) must(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *env) relay() (stop func()) {
	_, stop = e.Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
	return stop
}

// start runs subscriptions, and waits until they have started.
func (e *env) start(subs ...mesh.Subscription) (stop func()) {
	e.t.Helper()
	m, stop := e.Handle(subs...)
	e.must(engine.Of(m).WaitStarted(e.Context()))
	return stop
}

// write writes the numbers first to last for the consumer orders.
func (e *env) write(first, last int) (ids []string) {
	e.t.Helper()
	var events []mesh.Event
	for _, n := range span(first, last) {
		events = append(events, placed.For("orders").New("O-1", n))
	}
	for _, w := range e.Write(events...) {
		ids = append(ids, w.Row.ID)
	}
	return ids
}

func (e *env) count(where string) (n int) {
	e.t.Helper()
	e.must(e.Pool.QueryRow(e.Context(), `select count(*) from mesh.outbox where `+where).Scan(&n))
	return n
}

func (e *env) awaitRows(where string, n int) {
	e.t.Helper()
	meshtest.Await(e.t, fmt.Sprint(n, " rows where ", where), func() bool { return e.count(where) == n })
}

func span(first, last int) (list []int) {
	for n := first; n <= last; n++ {
		list = append(list, n)
	}
	return list
}

func succeed(context.Context, mesh.Delivery[int]) error { return nil }

func owner() mesh.Subscription { return mesh.Handle(placed.For("orders"), succeed) }

// A log has the deliveries of a handler.
type log struct {
	mu  sync.Mutex
	all []mesh.Delivery[int]
}

func (l *log) handle(_ context.Context, d mesh.Delivery[int]) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, d)
	return nil
}

// tap returns an ordered tap of orders.
func (l *log) tap(name string) mesh.Subscription {
	s := mesh.Tap(name, mesh.Handle(placed.For("orders"), l.handle))
	return s
}

func (l *log) deliveries() []mesh.Delivery[int] {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.all)
}

// expect waits for the last number, and compares all.
func (l *log) expect(t *testing.T, want ...int) {
	t.Helper()
	var got []int
	meshtest.Await(t, fmt.Sprint("event ", want[len(want)-1]), func() bool {
		got = nil
		for _, d := range l.deliveries() {
			got = append(got, d.Data)
		}
		return slices.Contains(got, want[len(want)-1])
	})
	if !slices.Equal(got, want) {
		t.Errorf("got the events %v, want %v", got, want)
	}
}
