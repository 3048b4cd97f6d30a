package line_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tier"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	tier.MaybeChildMain()
	meshtest.Tuning.Lease = 15 * time.Second
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

// An env is a mesh whose subscription "ledger" books numbered events, and fails where the test says.
type env struct {
	*meshtest.Env
	t    *testing.T
	mesh *mesh.Mesh
	op   operator.Operator

	mu      sync.Mutex
	fails   func(aggregate string, n int) error
	booked  map[string][]int
	written map[string]int
}

func newEnv(t *testing.T) *env {
	t.Parallel()
	return envOf(t, meshtest.New(t))
}

// onFakeTime runs a test in which sleeps cost no time.
func onFakeTime(t *testing.T, test func(*testing.T, *env)) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) { test(t, envOf(t, meshtest.New(t))) })
}

func envOf(t *testing.T, base *meshtest.Env) *env {
	m, err := mesh.New(base.NC, base.Mesh)
	if err != nil {
		t.Fatal(err)
	}
	return &env{Env: base, t: t, mesh: m, op: operator.Operator{DB: base.Pool, Mesh: m}, booked: map[string][]int{}, written: map[string]int{}}
}

func (e *env) must(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *env) subscription() mesh.Subscription {
	return inOrder(mesh.Handle(mesh.Route[int]{Consumer: "ledger", Type: mesh.AnyType}, e.book))
}

func (e *env) book(_ context.Context, d mesh.Delivery[int]) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.fails != nil {
		if err := e.fails(d.AggregateID, d.Data); err != nil {
			return err
		}
	}
	e.booked[d.AggregateID] = append(e.booked[d.AggregateID], d.Data)
	return nil
}

func inOrder(s mesh.Subscription) mesh.Subscription {
	s.MaxAttempts = 2
	s.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: 5 * time.Millisecond}
	return s
}

func (e *env) handle() (stop func()) {
	_, stop = e.Handle(e.subscription())
	return stop
}

// handleAfter starts a process whose handler calls before, and books the event unless that fails.
func (e *env) handleAfter(before func(context.Context, mesh.Delivery[int]) error, change ...func(*mesh.Subscription)) (stop func()) {
	sub := inOrder(mesh.Handle(mesh.Route[int]{Consumer: "ledger", Type: mesh.AnyType}, func(ctx context.Context, d mesh.Delivery[int]) error {
		if err := before(ctx, d); err != nil {
			return err
		}
		return e.book(ctx, d)
	}))
	for _, set := range change {
		set(&sub)
	}
	_, stop = e.Handle(sub)
	return stop
}

func (e *env) relay() (stop func()) {
	_, stop = e.Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
	return stop
}

var errDown = errors.New("the bank is down")

func (e *env) setFails(fails func(aggregate string, n int) error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fails = fails
}

// failAt makes one event fail, and all others succeed.
func (e *env) failAt(aggregate string, n int) {
	e.setFails(func(a string, m int) error {
		if a == aggregate && m == n {
			return errDown
		}
		return nil
	})
}

// write commits an aggregate's next events, which are numbered from 1, and returns their ids.
func (e *env) write(aggregate string, count int) (ids []string) {
	events := make([]mesh.Event, count)
	for i := range events {
		e.written[aggregate]++
		events[i] = meshtest.Event("ledger")
		events[i].AggregateID = aggregate
		events[i].Payload = fmt.Append(nil, e.written[aggregate])
	}
	for _, w := range e.Write(events...) {
		ids = append(ids, w.Row.ID)
	}
	return ids
}

// start runs a relay and a handler, and leaves aggregate "a" with an exhausted first event and count-1 held ones.
func (e *env) start(count int) (ids []string, stop func()) {
	e.failAt("a", 1)
	stopRelay, stopHandler := e.relay(), e.handle()
	ids = e.write("a", count)
	e.awaitRows(exhausted, 1)
	e.awaitRows(held, count-1)
	return ids, func() { stopHandler(); stopRelay() }
}

const (
	held      = `tracked_status = 'held'`
	exhausted = `status = 'failed' and next_retry_at is null`
	unsettled = `status in ('pending', 'dispatching', 'failed')`
)

func (e *env) rows(condition string) (ids []string) {
	e.t.Helper()
	e.must(e.Pool.QueryRow(e.t.Context(), `select array(select id::text from mesh.outbox where `+condition+` order by seq)`).Scan(&ids))
	return ids
}

func (e *env) awaitRows(condition string, want int) {
	e.t.Helper()
	got := 0
	defer func() {
		if got != want {
			e.t.Logf("got %d rows", got)
		}
	}()
	meshtest.Await(e.t, fmt.Sprintf("%d rows with %s", want, condition), func() bool { got = len(e.rows(condition)); return got == want })
}

func (e *env) replay(ids ...string) {
	e.t.Helper()
	var targets []operator.Target
	for _, id := range ids {
		targets = append(targets, operator.Target{ID: id, Generation: operator.AnyGeneration})
	}
	for _, r := range e.op.ReplayMany(e.t.Context(), targets, operator.Action{}) {
		e.must(r.Err)
	}
}

func (e *env) expectBooked(aggregate string, want ...int) {
	e.t.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	if got := e.booked[aggregate]; !slices.Equal(got, want) {
		e.t.Fatalf("aggregate %s has booked %v, want %v", aggregate, got, want)
	}
}

// expectAllInOrder waits until every row is settled, and checks that each aggregate has booked its events in order.
func (e *env) expectAllInOrder() {
	e.t.Helper()
	e.awaitRows(unsettled, 0)
	for aggregate, count := range e.written {
		want := make([]int, count)
		for i := range want {
			want[i] = i + 1
		}
		e.expectBooked(aggregate, want...)
	}
}
