package topiclog_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const (
	maxParked      = 600
	newBucketGrace = 3 * time.Second
)

func TestMain(m *testing.M) {
	meshtest.Tuning.Lease = 15 * time.Second
	meshtest.Tuning.ReportInterval = 200 * time.Millisecond
	meshtest.Tuning.LogPurgeInterval = 200 * time.Millisecond
	meshtest.Tuning.NewBucketGrace, meshtest.Tuning.MaxParked = newBucketGrace, maxParked
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

// An env is a mesh with one outbox.
type env struct {
	*meshtest.Env
	t     *testing.T
	mesh  *mesh.Mesh
	store subscribers.Store
}

func newEnv(t *testing.T) *env { return envOf(t, meshtest.New(t)) }

func envOf(t *testing.T, e *meshtest.Env) *env {
	m := e.NewMesh()
	return &env{e, t, m, subscribers.Open(m.JetStream(), m.Names)}
}

func (e *env) relay() (stop func()) {
	_, stop = e.Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
	return stop
}

type execer interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
}

func (e *env) exec(db execer, sql string, args ...any) {
	e.t.Helper()
	if _, err := db.Exec(e.t.Context(), sql, args...); err != nil {
		e.t.Fatal(err)
	}
}

func scan[T any](e *env, sql string, args ...any) (value T) {
	e.t.Helper()
	if err := e.Pool.QueryRow(e.t.Context(), sql, args...).Scan(&value); err != nil {
		e.t.Fatal(err)
	}
	return value
}

// publishIn publishes events of one aggregate, one for each payload in the range [from, to]. Each key is
// "type-payload".
func (e *env) publishIn(db execer, eventType string, from, to int) {
	e.t.Helper()
	e.exec(db, `insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id)
		select gen_random_uuid(), $1::text, 'order', 'O-1', $1 || '-' || n, n::text::bytea, 'application/json', md5(n::text)
		from generate_series($2::int, $3::int) n`, eventType, from, to)
}

func (e *env) publish(eventType string, from, to int) {
	e.t.Helper()
	e.publishIn(e.Pool, eventType, from, to)
}

func (e *env) edit(consumer string, edit func(*subscribers.Subscriber)) {
	e.t.Helper()
	if _, err := e.store.Update(e.t.Context(), []string{consumer}, func(s *subscribers.Subscriber) bool { edit(s); return true }); err != nil {
		e.t.Fatal(err)
	}
}

// subscribe registers a consumer as a handler does. A zero start means the oldest event.
func (e *env) subscribe(consumer string, start time.Time, types ...string) {
	e.t.Helper()
	e.edit(consumer, func(s *subscribers.Subscriber) {
		for _, eventType := range types {
			s.Set(eventType, subscribers.Topic{Start: start})
		}
	})
}

var oldest time.Time

// await waits until a query returns want.
func await[T comparable](e *env, want T, sql string, args ...any) {
	e.t.Helper()
	var got T
	defer func() {
		if got != want {
			e.t.Logf("got %v", got)
		}
	}()
	meshtest.Await(e.t, fmt.Sprintf("%v from %s", want, sql), func() bool { got = scan[T](e, sql, args...); return got == want })
}

func (e *env) awaitNumbered() {
	e.t.Helper()
	await(e, true, `select min(seq) is null from mesh.topic_event where position is null`) // reads one row, for tests that count reads
}

const copiesOf = `select count(*) from mesh.outbox where consumer = $1`

// awaitReport waits until the only outbox has applied all registrations, and its report meets a condition.
func (e *env) awaitReport(what string, holds func(subscribers.Report) bool) (r subscribers.Report) {
	e.t.Helper()
	meshtest.Await(e.t, "a report with "+what, func() bool {
		_, index, err := e.store.Index(e.t.Context())
		reports, failure := e.store.Reports(e.t.Context())
		if err != nil || failure != nil || len(reports) != 1 {
			return false
		}
		r = reports[0]
		return r.Index == index && holds(r)
	})
	return r
}

func (e *env) awaitSynced() {
	e.t.Helper()
	e.awaitReport("the latest index", func(subscribers.Report) bool { return true })
}

// A journal records the payloads that a handler got.
type journal struct {
	mu  sync.Mutex
	got []int
}

// on returns an ordered subscription's handlers.
func (j *journal) on(consumer string, types ...string) (subs []mesh.Subscription) {
	for _, eventType := range types {
		sub := mesh.Handle(mesh.Route[int]{Consumer: consumer, Type: eventType}, func(_ context.Context, d mesh.Delivery[int]) error {
			j.mu.Lock()
			defer j.mu.Unlock()
			j.got = append(j.got, d.Data)
			return nil
		})
		subs = append(subs, sub)
	}
	return subs
}

func (e *env) handle(consumer string, types ...string) *journal {
	j := new(journal)
	e.Handle(j.on(consumer, types...)...)
	return j
}

func (j *journal) list() []int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.got)
}

// expect waits for as many events as want has, and compares them.
func (j *journal) expect(t *testing.T, want []int) {
	t.Helper()
	meshtest.Await(t, fmt.Sprint(len(want), " events"), func() bool { return len(j.list()) >= len(want) })
	if got := j.list(); !slices.Equal(got, want) {
		t.Fatalf("the handler got %v, want %v", got, want)
	}
}

func span(from, to int) (list []int) {
	for n := from; n <= to; n++ {
		list = append(list, n)
	}
	return list
}
