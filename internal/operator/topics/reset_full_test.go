//go:build full

package topics_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (e *env) expectReset(run int, opts topics.RebuildOptions) topics.Rebuilt {
	e.t.Helper()
	opts.Reset = true
	done, err := e.rebuild(opts)
	if err != nil || !done.Done || done.Run != run || e.paused() {
		e.t.Fatalf("got %+v and error %v, want run %d, done and not paused", done, err, run)
	}
	return done
}

func TestCopyOfAnEarlierRunHasNoEffectAfterAReset(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	e := newEnv(t)
	e.serve(e.onReset(), outbox.HandleBatch(outbox.New(e.Pool), placed.Subscriber("loyalty", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, b mesh.Batch[int]) (err error) {
		for _, d := range b {
			_, failure := tx.Exec(ctx, `insert into seen (n) values ($1)`, d.Data)
			err = errors.Join(err, failure)
		}
		return err
	}))
	stop := e.relay()
	e.publish(1, 1)
	e.expectSeen([2]int{1, 1})
	e.awaitPublished(1)
	e.AwaitCount(outbox.StatusDispatched, 1)
	stop()
	done := e.expectReset(1, topics.RebuildOptions{Force: true, Wait: 12 * time.Second})
	if len(done.Unasked) != 1 || e.count("seen") != 0 {
		t.Fatalf("got %+v and %d rows, want an outbox that was not asked, and none", done, e.count("seen"))
	}

	// This outbox does not know of the run, so it still sends its copy of run 0.
	op := operator.Operator{DB: e.Pool, Mesh: e.op.Mesh}
	sent, err := op.Refill(t.Context(), "loyalty", "loyalty", time.Now().Add(-time.Hour), time.Now().Add(time.Hour), operator.RefillOptions{ForgetNotes: true})
	e.check(err)
	if sent.Published != 1 {
		t.Fatalf("got %+v, want one event", sent)
	}
	meshtest.Await(t, "the copy's note", func() bool { return e.count("mesh.inbox") == 1 })
	if n := e.count("seen"); n != 0 {
		t.Fatalf("the copy of run 0 has had %d effects", n)
	}
	e.relay()
	e.expectSeen([2]int{1, 1})
}

func TestResetCountsWhatItLosesAndNeedsForce(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	e.serve(e.loyalty(mesh.FromOldest), e.onReset(), mesh.Tap("stats", mesh.Handle(placed.For("loyalty"), func(context.Context, mesh.Delivery[int]) error { return nil })))
	e.publish(1, 3)
	e.expectSeen([2]int{1, 3})
	e.Write(placed.For("loyalty").New("0", 4))
	e.expectSeen([2]int{1, 4})
	from := mesh.FromTime(time.Now())
	e.publish(5, 6)
	e.expectSeen([2]int{1, 6})

	done, err := e.op.Rebuild(t.Context(), "loyalty", from, topics.RebuildOptions{Reset: true})
	if !errors.Is(err, topics.ErrUnsafe) || done.Written != 1 || done.Earlier != 3 || !strings.Contains(err.Error(), "again too: stats") || e.count("seen") != 6 {
		t.Fatalf("got %+v and error %v, want 1 written and 3 earlier events, the tap, and no change", done, err)
	}
	_, err = e.op.Rebuild(t.Context(), "loyalty", from, topics.RebuildOptions{Reset: true, Force: true})
	e.check(err)
	e.expectSeen([2]int{5, 6})
}

func TestResetIsRefusedWhileAProcessLacksOnReset(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	e.serve(e.loyalty(mesh.FromOldest), e.onReset())
	stop := e.serve(e.loyalty(mesh.FromOldest))
	if _, err := e.rebuild(topics.RebuildOptions{Reset: true, Force: true}); !errors.As(err, new(*mesh.ChangeError)) || !strings.Contains(err.Error(), "OnReset") {
		t.Fatalf("got %v, want a refusal", err)
	}
	stop()
	e.awaitList("a report", func(l topics.Listing) bool { return len(l.Outboxes) == 1 })
	e.expectReset(1, topics.RebuildOptions{}) // although there is no history
}

func TestResetThatFailsChangesNothingAndGoesOn(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	var mended atomic.Bool
	e.serve(e.loyalty(mesh.FromOldest), e.onReset(func() error {
		if !mended.Load() {
			panic("no such table")
		}
		return nil
	}))
	e.publish(1, 3)
	e.expectSeen([2]int{1, 3})
	if _, err := e.rebuild(topics.RebuildOptions{Reset: true}); !errors.Is(err, topics.ErrUnfinished) || !strings.Contains(err.Error(), "no such table") || e.count("seen") != 3 {
		t.Fatalf("got %v and %d rows, want the failure and 3", err, e.count("seen"))
	}
	mended.Store(true)
	meshtest.Await(t, "the next run", func() bool { return e.count("mesh.outbox where status = 'dispatched'") == 6 })
	e.expectSeen([2]int{1, 3})
	if done := e.expectReset(1, topics.RebuildOptions{}); done.Emptied || len(done.Warnings) != 1 || !strings.Contains(done.Warnings[0], "nothing was emptied now") {
		t.Errorf("the repeated command has the warnings %q, want one that it only reports the success", done.Warnings)
	}
	e.expectReset(2, topics.RebuildOptions{})
}

func TestReadModelWhoseDatabaseHasLostItsResetWaits(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	e.serve(e.loyalty(mesh.FromOldest), e.onReset())
	e.publish(1, 1)
	e.expectSeen([2]int{1, 1})
	e.expectReset(1, topics.RebuildOptions{})
	e.AwaitCount(outbox.StatusDispatched, 2)
	e.exec(`update mesh.read_model set run = 0, last_run = 0, request = null, registration = null`) // as in a failover
	e.publish(101, 101)
	meshtest.Await(t, "doctor's finding", func() bool {
		known, err := topicwatch.ReadMesh(t.Context(), e.op.Mesh)
		e.check(err)
		return slices.ContainsFunc(known.Problems(nil, nil, time.Now()), func(p topicwatch.Problem) bool { return strings.Contains(p.Text, "has lost rebuild 1") })
	})
	e.expectSeen([2]int{1, 1})
	e.expectReset(2, topics.RebuildOptions{})
	e.expectSeen([2]int{1, 1}, [2]int{101, 101})
}

func TestDumpFromBeforeOnResetWaitsForAReset(t *testing.T) {
	t.Parallel()
	e, stop := filled(t, plainReset)
	e.expectReset(1, topics.RebuildOptions{})
	e.AwaitCount(outbox.StatusDispatched, 6)
	stop()
	e.exec(`delete from mesh.read_model`)
	e.serve(e.loyalty(mesh.FromOldest), e.onReset())
	e.publish(101, 101)
	meshtest.Await(t, "the event to arrive", func() bool { return e.registration().Marks.Lost == 1 || e.count("seen") > 3 })
	e.expectSeen([2]int{1, 3})
	e.expectReset(2, topics.RebuildOptions{})
	e.expectSeen([2]int{1, 3}, [2]int{101, 101})
}

func TestOnResetCanFollowARebuildByHand(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	stop := e.serve(e.loyalty(mesh.FromOldest))
	e.publish(1, 1)
	e.expectSeen([2]int{1, 1})
	e.awaitPublished(1)
	e.expectRebuilt(1)
	e.exec(`truncate seen`)
	stop()
	e.resume()
	e.serve(e.loyalty(mesh.FromOldest), e.onReset())
	e.expectSeen([2]int{1, 1})
}
