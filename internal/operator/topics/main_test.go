package topics_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

var placed = mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}

// An env is one outbox of a mesh. Its table seen is a read model.
type env struct {
	*meshtest.Env
	t  *testing.T
	op topics.Operator
}

func newEnv(t *testing.T) *env { return envOf(t, meshtest.New(t)) }

func envOf(t *testing.T, base *meshtest.Env) *env {
	t.Helper()
	m, err := mesh.New(base.NC, base.Mesh)
	e := &env{base, t, topics.Operator{Mesh: m, DB: base.Pool}}
	e.check(err)
	e.exec(`create table if not exists seen (at serial, n int)`)
	return e
}

// another returns a second outbox of the same mesh.
func (e *env) another() *env {
	return envOf(e.t, meshtest.On(e.t, pgtest.Pool(e.t, meshtest.Migrate), e.NC))
}

func (e *env) check(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *env) exec(sql string) {
	e.t.Helper()
	_, err := e.Pool.Exec(e.t.Context(), sql)
	e.check(err)
}

func (e *env) count(from string) (n int) {
	e.t.Helper()
	e.check(e.Pool.QueryRow(e.t.Context(), `select count(*) from `+from).Scan(&n))
	return n
}

func (e *env) relay() (stop func()) {
	_, stop = e.Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
	return stop
}

// publish publishes the numbers from first to last. Each hundred is one aggregate.
func (e *env) publish(first, last int) {
	e.t.Helper()
	ctx := e.t.Context()
	e.check(pgx.BeginFunc(ctx, e.Pool, func(tx pgx.Tx) (err error) {
		for n := first; n <= last && err == nil; n++ {
			_, err = outbox.New(nil).Publish(ctx, tx, placed.New(fmt.Sprint(n/100), n))
		}
		return err
	}))
}

// loyalty is an ordered transactional handler that fills the read model. It calls before first, if given.
func (e *env) loyalty(from mesh.From, before ...func(n int)) mesh.Subscription {
	sub := outbox.Handle(outbox.New(e.Pool), placed.Subscriber("loyalty", from), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
		for _, fn := range before {
			fn(d.Data)
		}
		_, err := tx.Exec(ctx, `insert into seen (n) values ($1)`, d.Data)
		return err
	})
	return sub
}

// expectSeen waits for the read model, and checks that it has the given ranges, each in order, and nothing else.
func (e *env) expectSeen(ranges ...[2]int) {
	e.t.Helper()
	var want, got []int
	for _, r := range ranges {
		for n := r[0]; n <= r[1]; n++ {
			want = append(want, n)
		}
	}
	meshtest.Await(e.t, fmt.Sprint(len(want), " handled events"), func() bool { return e.count("seen") >= len(want) })
	e.check(e.Pool.QueryRow(e.t.Context(), `select array(select n from seen order by n / 100, at)`).Scan(&got))
	if !slices.Equal(got, want) {
		e.t.Fatalf("the read model has %v, want %v", got, want)
	}
}

func (e *env) awaitList(what string, holds func(topics.Listing) bool) (list topics.Listing) {
	e.t.Helper()
	meshtest.Await(e.t, what, func() bool {
		var err error
		list, err = e.op.List(e.t.Context())
		e.check(err)
		return holds(list)
	})
	return list
}

func (e *env) awaitPublished(n int64) topics.Listing {
	e.t.Helper()
	return e.awaitList(fmt.Sprint(n, " reported events"), func(l topics.Listing) bool { return len(l.Topics) == 1 && l.Topics[0].Published == n })
}

func (e *env) resume() {
	e.t.Helper()
	_, err := engine.Of(e.op.Mesh).Registry.ResumeSubscription(e.t.Context(), "loyalty")
	e.check(err)
}

func (e *env) paused() bool {
	e.t.Helper()
	s, err := engine.Of(e.op.Mesh).Registry.Subscription(e.t.Context(), "loyalty")
	e.check(err)
	return s.Durable.Paused
}
