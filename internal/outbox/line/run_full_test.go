//go:build full

package line_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (e *env) stream() jetstream.Stream {
	stream, err := e.mesh.JetStream().Stream(e.t.Context(), e.mesh.Names.EventsStream())
	e.must(err)
	return stream
}

// blockAt returns a step for handleAfter that blocks the first run of event n, whatever its context says.
func blockAt(t *testing.T, n int) (before func(context.Context, mesh.Delivery[int]) error, started *atomic.Bool, release func()) {
	started = new(atomic.Bool)
	open := make(chan struct{})
	release = sync.OnceFunc(func() { close(open) })
	context.AfterFunc(t.Context(), release)
	return func(_ context.Context, d mesh.Delivery[int]) error {
		if d.AggregateID == "a" && d.Data == n && !started.Swap(true) {
			<-open
		}
		return nil
	}, started, release
}

func TestBacklogOfOneAggregateTravelsInFewMessages(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		e.handle()
		e.write("a", 1000)
		e.relay()
		e.expectAllInOrder()
		if n := e.stream().CachedInfo().State.LastSeq; n > 50 {
			t.Errorf("1,000 events took %d messages, want at most 50", n)
		}
		if n := len(e.rows(`attempt <> 1`)); n > 0 {
			t.Errorf("%d events do not count one attempt", n)
		}
	})
}

func TestFailureInARunCostsTheOthersNoAttempt(t *testing.T) {
	for name, failure := range map[string]error{"retry": errDown, "postponement": mesh.Postpone(time.Minute, errDown)} {
		t.Run(name, func(t *testing.T) {
			onFakeTime(t, func(t *testing.T, e *env) {
				var failed atomic.Bool
				e.handleAfter(func(_ context.Context, d mesh.Delivery[int]) error {
					if d.Data == 3 && !failed.Swap(true) {
						return failure
					}
					return nil
				})
				ids := e.write("a", 6)
				e.relay()
				e.expectAllInOrder()
				if others := e.rows(`attempt <> 1 and id <> '` + ids[2] + `'`); len(others) > 0 {
					t.Errorf("the events %v do not count one attempt", others)
				}
			})
		})
	}
}

func TestPauseStopsARun(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		before, started, release := blockAt(t, 2)
		e.handleAfter(before)
		e.write("a", 6)
		e.relay()
		meshtest.Await(t, "the second event", started.Load)
		_, err := engine.Of(e.mesh).Registry.PauseSubscription(t.Context(), "ledger", time.Now().Add(time.Hour), "")
		e.must(err)
		time.Sleep(3 * time.Second)
		release()
		time.Sleep(10 * time.Second)
		e.expectBooked("a", 1, 2)
		_, err = engine.Of(e.mesh).Registry.ResumeSubscription(t.Context(), "ledger")
		e.must(err)
		e.expectAllInOrder()
	})
}

func TestEveryProcessRunsOrderedEvents(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		var runs [3]atomic.Int64
		for i := range runs {
			e.handleAfter(func(context.Context, mesh.Delivery[int]) error {
				runs[i].Add(1)
				time.Sleep(50 * time.Millisecond)
				return nil
			}, func(s *mesh.Subscription) { s.Concurrency = 2 })
		}
		e.relay()
		for a := range 30 {
			e.write(fmt.Sprint("a", a), 10)
		}
		e.expectAllInOrder()
		for i := range runs {
			if n := runs[i].Load(); n < 30 {
				t.Errorf("process %d has run %d of 300 events", i, n)
			}
		}
	})
}

func TestFollowersOfAnEventThatIsSkippedWhileItRunsWaitForItsEnd(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		before, started, release := blockAt(t, 1)
		e.handleAfter(before)
		e.relay()
		head := e.write("a", 1)[0]
		meshtest.Await(t, "the head", started.Load)
		e.write("a", 2)
		_, err := e.op.Skip(t.Context(), head, operator.Action{})
		e.must(err)
		time.Sleep(10 * time.Second)
		e.expectBooked("a")
		release()
		e.expectAllInOrder()
	})
}

func TestNothingOfAnAggregateRunsBesideAHandlerThatIgnoresItsTimeout(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		before, started, release := blockAt(t, 1)
		for range 2 {
			e.handleAfter(before, func(s *mesh.Subscription) { s.Timeout = time.Second })
		}
		e.relay()
		head := e.write("a", 2)[0]
		meshtest.Await(t, "the head", started.Load)
		e.AwaitStatus(head, outbox.StatusFailed)
		e.AwaitStatus(e.write("other", 1)[0], outbox.StatusDispatched)
		time.Sleep(2 * time.Minute)
		e.expectBooked("a")
		release()
		e.awaitRows(unsettled, 0)
		e.expectBooked("a", 1, 1, 2)
	})
}

// A new durable delivers the acked messages again.
func TestOldMessagesAreNotRunAfterLaterEvents(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		e.Mesh.CheckpointInterval = time.Hour
		stop := e.handle()
		e.relay()
		for _, n := range []int{1, 3, 1} {
			e.write("a", n)
			e.awaitRows(unsettled, 0)
		}
		e.must(e.stream().DeleteConsumer(t.Context(), e.mesh.Names.OwnerDurable("ledger")))
		stop()
		e.handle()
		e.write("a", 1)
		e.expectAllInOrder()
	})
}

func TestFollowersOfAMessageThatWentToADeadProcessWaitForIt(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		e.must(engine.Of(e.mesh).Place(t.Context(), e.subscription()))
		e.write("a", 3)
		e.relay()
		c, err := e.stream().Consumer(t.Context(), e.mesh.Names.OwnerDurable("ledger"))
		e.must(err)
		_, err = c.Next()
		e.must(err)
		e.handle()
		e.write("a", 2)
		e.expectAllInOrder()
	})
}

func TestShutdownInARunRepeatsNoEvent(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		var started atomic.Int64
		slowly := func(context.Context, mesh.Delivery[int]) error {
			started.Add(1)
			time.Sleep(30 * time.Millisecond)
			return nil
		}
		neverRedelivers := func(s *mesh.Subscription) { s.AckWait = time.Hour }
		e.write("a", 100)
		e.relay()
		for n := int64(3); n < 90; n += 17 {
			stop := e.handleAfter(slowly, neverRedelivers)
			meshtest.Await(t, "further events", func() bool { return started.Load() >= n })
			stop()
		}
		e.handleAfter(slowly, neverRedelivers)
		e.expectAllInOrder()
	})
}

func TestRecurringEventsJoinNoLine(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		e.handleAfter(func(context.Context, mesh.Delivery[int]) error {
			return mesh.Permanent(errors.New("no report today"))
		})
		e.relay()
		occurrence := meshtest.Event("ledger")
		occurrence.Payload = []byte("1")
		e.Write(occurrence, occurrence)
		e.awaitRows(exhausted, 1)
		e.awaitRows(held, 1)
		_, err := e.Pool.Exec(t.Context(), `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, headers)
			select gen_random_uuid(), consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, '{"jetmesh-recurring": "report"}' from mesh.outbox`)
		e.must(err)
		e.awaitRows(exhausted, 3)
	})
}

func TestLockedRowOfARunIsNotSentAgain(t *testing.T) {
	e := newEnv(t)
	before, started, release := blockAt(t, 3)
	e.handleAfter(before)
	ids := e.write("a", 3)
	e.relay()
	meshtest.Await(t, "the last event", started.Load)
	lock, err := e.Pool.Begin(t.Context())
	e.must(err)
	defer lock.Rollback(context.Background())
	_, err = lock.Exec(t.Context(), `select from mesh.outbox where id = $1 for update`, ids[1])
	e.must(err)
	release()
	e.AwaitStatus(ids[2], outbox.StatusDispatched)
	e.AwaitStatus(e.write("other", 1)[0], outbox.StatusDispatched)
	e.must(lock.Rollback(t.Context()))
	e.expectAllInOrder()
}

func TestLineWaitsForAHandlerWhoseMessageIsPurged(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		before, started, release := blockAt(t, 1)
		e.handleAfter(before, func(s *mesh.Subscription) { s.AckWait, s.Timeout = 2*time.Minute, time.Hour })
		e.relay()
		head := e.write("a", 1)[0]
		meshtest.Await(t, "the head", started.Load)
		e.AwaitStatus(head, outbox.StatusDispatching)
		e.write("a", 2)
		e.must(e.stream().Purge(t.Context()))
		_, err := e.Pool.Exec(t.Context(), `update mesh.outbox set tracked_status = 'republish' where id = $1`, head) // as the trimmer does
		e.must(err)
		time.Sleep(30 * time.Second)
		e.expectBooked("a")
		release()
		e.expectAllInOrder()
	})
}

func TestReplayThatAMoveCopiesGoesOn(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		e.failAt("a", 1)
		stop := e.handle()
		e.relay()
		head := e.write("a", 3)[0]
		e.awaitRows(exhausted, 1)
		stop()
		e.setFails(nil)
		e.replay(head)
		e.AwaitStatus(head, outbox.StatusDispatching)
		_, err := e.op.Move(t.Context(), mesh.Move{From: "ledger", To: "books"}, operator.MoveOptions{NoInbox: true})
		e.must(err)
		moved := e.subscription()
		moved.Name = "books"
		e.Handle(moved)
		e.expectAllInOrder()
	})
}

// The rows are as a killed relay leaves them.
func TestHeadIsNotSentAgainAfterTheDedupeWindow(t *testing.T) {
	onFakeTime(t, func(t *testing.T, e *env) {
		e.must(engine.Of(e.mesh).Place(t.Context(), e.subscription()))
		e.write("a", 3)
		stop := e.relay()
		e.awaitRows(`status = 'dispatching'`, 1)
		stop()
		_, err := e.Pool.Exec(t.Context(), `update mesh.outbox set status = 'pending', tracked_status = null, stream_seq = null, published_at = null;
			update mesh.meta set relay_low = 0`)
		e.must(err)
		stream, err := e.mesh.Events(t.Context())
		e.must(err)
		time.Sleep(stream.CachedInfo().Config.Duplicates + time.Minute)
		e.write("a", 2)
		e.relay()
		time.Sleep(10 * time.Second)
		if info, err := stream.Info(t.Context()); err != nil || info.State.Msgs != 1 {
			t.Fatalf("got %+v, %v; want the line's one message", info, err)
		}
		e.handle()
		e.expectAllInOrder()
	})
}
