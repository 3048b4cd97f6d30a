//go:build full

package topics_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (e *env) expectRebuilt(run int) {
	e.t.Helper()
	if done, err := e.rebuild(topics.RebuildOptions{}); err != nil || !done.Done || done.Run != run || !e.paused() {
		e.t.Fatalf("got %+v and error %v, want run %d, done and paused", done, err, run)
	}
}

func TestRebuildDeliversEverythingAgainInOrder(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	other := e.another()
	e.relay()
	other.relay()
	e.publish(1, 20)
	other.publish(101, 120)
	e.Handle(e.loyalty(mesh.FromOldest))
	e.expectSeen([2]int{1, 20}, [2]int{101, 120})

	e.expectRebuilt(1)
	e.publish(21, 30)
	e.awaitList("a rebuild that waits for its resume", func(l topics.Listing) bool {
		s := l.Topics[0].Subscribers[0]
		return s.AwaitsEmptying && s.Lag == 50
	})
	e.expectRebuilt(1)
	e.exec(`truncate seen`)
	e.resume()
	e.expectSeen([2]int{1, 30}, [2]int{101, 120})

	// A pause by an operator is not the rebuild's pause.
	_, err := engine.Of(e.op.Mesh).Registry.PauseSubscription(t.Context(), "loyalty", time.Now().Add(time.Hour), "")
	e.check(err)
	e.publish(31, 40) // their copies of run 1 wait in the stream, and must never run
	meshtest.Await(t, "the waiting copies", func() bool {
		return e.count("mesh.outbox") == 60 && e.count("mesh.outbox where status = 'dispatching'") > 0
	})
	e.expectRebuilt(2)
	e.exec(`truncate seen`)
	e.resume()
	e.expectSeen([2]int{1, 40}, [2]int{101, 120})
}

func TestRebuildWaitsForARunningHandler(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	started, release := make(chan struct{}), make(chan struct{})
	finish := sync.OnceFunc(func() { close(release) })
	defer finish()
	block := sync.OnceFunc(func() { close(started); <-release })
	e.Handle(e.loyalty(mesh.FromOldest, func(int) { block() }))
	e.publish(1, 5)
	<-started
	e.awaitPublished(5)
	if done, err := e.rebuild(topics.RebuildOptions{Wait: time.Millisecond}); !errors.Is(err, topics.ErrUnfinished) || done.Run != 0 || !e.paused() {
		t.Fatalf("got %+v and error %v, want ErrUnfinished, no run and a pause", done, err)
	}
	finish()
	e.expectRebuilt(1)
	e.exec(`truncate seen`)
	e.resume()
	e.expectSeen([2]int{1, 5})
}

func TestRebuildNamesASilentOutboxAndContinues(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	stop := e.relay()
	e.publish(1, 5)
	e.Handle(e.loyalty(mesh.FromOldest))
	e.expectSeen([2]int{1, 5})
	name := e.awaitPublished(5).Outboxes[0].Name
	stop()
	meshtest.Await(t, "the rebuild to wait for the outbox", func() bool {
		done, err := e.rebuild(topics.RebuildOptions{Wait: time.Millisecond})
		if !errors.Is(err, topics.ErrUnfinished) || done.Done || done.Run > 1 {
			t.Fatalf("got %+v and error %v, want ErrUnfinished in run 1", done, err)
		}
		return len(done.Waiting) == 1 && strings.Contains(err.Error(), name)
	})
	e.relay()
	e.expectRebuilt(1)
}

func TestPurgedHistoryIsNeverSilent(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	e.publish(1, 5)
	e.Handle(e.loyalty(mesh.FromOldest))
	e.expectSeen([2]int{1, 5})
	e.exec(`delete from mesh.topic_event where ordinal <= 2`)
	e.awaitList("the purge", func(l topics.Listing) bool { return l.Topics[0].Kept == 3 && l.Topics[0].Published == 5 })

	if done, err := e.op.Subscribe(t.Context(), "search", placed.Type, mesh.FromOldest); err != nil || len(done.Purged) != 1 {
		t.Errorf("subscribe: got %+v and error %v, want one purge", done, err)
	}
	if _, err := e.rebuild(topics.RebuildOptions{}); !errors.Is(err, topics.ErrPurged) || e.paused() {
		t.Fatalf("got error %v, want ErrPurged and no pause", err)
	}
	if done, err := e.rebuild(topics.RebuildOptions{Force: true}); err != nil || len(done.Purged) != 1 {
		t.Fatalf("forced: got %+v and error %v, want one purge", done, err)
	}
	e.exec(`truncate seen`)
	e.resume()
	e.expectSeen([2]int{3, 5})
}

func TestRebuildOutlastsARelayThatDiesWhileSkipping(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	ctx := t.Context()
	stop := e.relay()
	var broken atomic.Bool
	broken.Store(true)
	sub := outbox.Handle(outbox.New(e.Pool), placed.Subscriber("loyalty", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
		if d.Data == 10 && broken.Load() {
			return mesh.Permanent(errors.New("broken"))
		}
		_, err := tx.Exec(ctx, `insert into seen (n) values ($1)`, d.Data)
		return err
	})
	e.Handle(sub)
	e.publish(1, 40)
	meshtest.Await(t, "the held copies", func() bool { return e.count("mesh.outbox where tracked_status = 'held'") == 30 })
	broken.Store(false)

	// The locked copy stops the relay after it has skipped the others, the head among them.
	lock, err := e.Pool.Begin(ctx)
	e.check(err)
	defer lock.Rollback(context.Background())
	_, err = lock.Exec(ctx, `select from mesh.outbox where payload = '25' for update`)
	e.check(err)
	meshtest.Await(t, "a part of the copies to be skipped", func() bool {
		if done, err := e.rebuild(topics.RebuildOptions{Wait: time.Millisecond}); !errors.Is(err, topics.ErrUnfinished) {
			t.Fatalf("got %+v and error %v, want ErrUnfinished", done, err)
		}
		return e.count("mesh.outbox where status = 'skipped'") > 0
	})
	e.exec(`select pg_terminate_backend(pid) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`)
	stop()
	e.check(lock.Rollback(ctx))

	e.relay()
	e.expectRebuilt(1)
	e.exec(`truncate seen`)
	e.resume()
	e.publish(41, 45)
	e.expectSeen([2]int{1, 45})
}
