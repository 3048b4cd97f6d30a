package topics_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (e *env) onReset(before ...func() error) mesh.Subscription {
	return outbox.OnReset(outbox.New(e.Pool), "loyalty", func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `delete from seen`)
		for _, fn := range before {
			err = errors.Join(err, fn())
		}
		return err
	})
}

// serve runs subscriptions, and returns once operators can see their process.
func (e *env) serve(subs ...mesh.Subscription) (stop func()) {
	e.t.Helper()
	m, stop := e.Handle(subs...)
	e.check(engine.Of(m).WaitStarted(e.t.Context()))
	meshtest.Await(e.t, "the process to be listed", func() bool {
		listed, _ := engine.Of(m).Registry.Processes(e.t.Context())
		return slices.ContainsFunc(listed, func(p roster.Process) bool { return p.Instance == m.Instance() })
	})
	return stop
}

func TestResetWaitsForHandlersAndFillsTheReadModelOnce(t *testing.T) {
	t.Parallel()
	for _, isolation := range []string{"read committed", "repeatable read"} {
		t.Run(isolation, func(t *testing.T) {
			t.Parallel()
			e := newEnv(t)
			pgtest.Alter(t, e.Pool, "default_transaction_isolation = '"+isolation+"'")
			e.Pool.Reset()
			e.relay()
			started, release := make(chan struct{}), make(chan struct{})
			finish := sync.OnceFunc(func() { close(release) })
			defer finish()
			block := sync.OnceFunc(func() { close(started); <-release })
			for range 2 {
				e.serve(e.loyalty(mesh.FromOldest, func(int) { block() }), e.onReset())
			}
			e.publish(1, 20)
			<-started
			e.awaitPublished(20)
			finished := make(chan error)
			go func() {
				_, err := e.rebuild(topics.RebuildOptions{Reset: true})
				finished <- err
			}()
			meshtest.Await(t, "the emptying to wait", func() bool {
				return e.count("pg_locks where locktype = 'advisory' and not granted and database = (select oid from pg_database where datname = current_database())") > 0
			})
			finish()
			e.check(<-finished)
			meshtest.Await(t, "both runs to be settled", func() bool { return e.count("mesh.outbox where settled_at is not null") == 40 })
			e.expectSeen([2]int{1, 20})
		})
	}
}

func TestOnResetNeedsHandlersWithADatabase(t *testing.T) {
	t.Parallel()
	box, none := outbox.New(new(pgxpool.Pool)), func(context.Context, pgx.Tx) error { return nil }
	plain := mesh.Handle(placed.Subscriber("loyalty", mesh.FromOldest), func(context.Context, mesh.Delivery[int]) error { return nil })
	for want, subs := range map[string][]mesh.Subscription{
		"has no handler":           {outbox.OnReset(box, "loyalty", none)},
		"would repeat its effects": {outbox.OnReset(box, "loyalty", none), plain},
		"OnReset twice":            {outbox.OnReset(box, "loyalty", none), outbox.OnReset(box, "loyalty", none), plain},
		"empty of OnReset is nil":  {outbox.OnReset(box, "loyalty", nil), plain},
	} {
		if err := engine.Check(subs); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
