//go:build full

package line_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOneBulkReplayAfterAnOutageLeavesEveryAggregateInOrder(t *testing.T) {
	e := newEnv(t)
	e.setFails(func(string, int) error { return errDown })
	e.relay()
	e.handle()
	for round := 1; round <= 2; round++ {
		for a := range 20 {
			e.write(fmt.Sprint("a", a), 10)
		}
		e.awaitRows(exhausted, 20)
		e.awaitRows(held, round*200-20)
	}
	meshtest.Await(t, "a durable without unacked messages", func() bool {
		s, err := engine.Of(e.mesh).Registry.Subscription(t.Context(), "ledger")
		return err == nil && s.Durable.Lag() == 0
	})
	e.setFails(nil)
	e.AwaitStatus(e.write("healthy", 3)[2], outbox.StatusDispatched)
	e.replay(e.rows(exhausted)...)
	for a := range 20 { // these race with the release
		e.write(fmt.Sprint("a", a), 2)
	}
	e.expectAllInOrder()
	if n := len(e.rows(`generation = 0 and attempt <> 1`)); n > 0 {
		t.Errorf("%d followers counted an attempt while they were held, want none", n)
	}
}

func TestThousandsOfHeldEventsFollowInOrder(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(2)
	for range 11 {
		e.write("a", 200)
	}
	e.awaitRows(held, 1+11*200)
	if row, _ := e.Row(e.write("a", 1)[0]); row.Held && row.HeldBy != ids[0] {
		t.Errorf("the last event is held by %q, want %s", row.HeldBy, ids[0])
	}
	if row, _ := e.Row(e.rows(held)[1000]); row.HeldBy != ids[0] {
		t.Errorf("an event far behind is held by %q, want %s", row.HeldBy, ids[0])
	}
	e.setFails(nil)
	e.replay(ids[0])
	e.expectAllInOrder()
}

func TestHeldEventsNameTheirHead(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(3)
	page, err := operator.DefaultSchema.Find(t.Context(), e.Pool, operator.Query{Statuses: []string{outbox.StatusPending}}, 10, "")
	e.must(err)
	row, _ := e.Row(ids[2])
	if len(page.Items) != 2 {
		t.Fatalf("found %d pending events, want 2", len(page.Items))
	}
	for _, r := range append(page.Items, row) {
		if !r.Held || r.HeldBy != ids[0] || r.ErrorCode != "" {
			t.Errorf("event %d: held %t by %q with error %q, want held by %s", r.Seq, r.Held, r.HeldBy, r.ErrorCode, ids[0])
		}
	}
	list, err := operator.DefaultSchema.HeldAggregates(t.Context(), e.Pool, 10)
	if err != nil || len(list) != 1 || list[0].AggregateID != "a" || list[0].Head != ids[0] || list[0].Events != 2 {
		t.Errorf("held aggregates: %+v, %v; want 2 events of a behind %s", list, err, ids[0])
	}
}

func TestReplayThatFailsAgainKeepsTheHold(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(4)
	e.replay(ids[0])
	e.awaitRows(exhausted+` and generation = 1`, 1)
	e.expectBooked("a")
	e.failAt("a", 3)
	e.replay(ids[0])
	e.awaitRows(exhausted+` and generation = 0`, 1)
	e.awaitRows(held, 1)
	e.expectBooked("a", 1, 2)
	e.setFails(nil)
	e.replay(ids[2])
	e.expectAllInOrder()
}

func TestOnlySettlingTheHeadReleasesItsFollowers(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(6)
	if _, err := e.op.Replay(t.Context(), ids[1], operator.Action{}); !errors.As(err, new(*operator.StateError)) {
		t.Errorf("replay of a held event: %v, want a StateError", err)
	}
	for i, decide := range []func(context.Context, string, operator.Action) (store.Row, error){e.op.Skip, e.op.Dispatch, e.op.Skip} {
		_, err := decide(t.Context(), ids[i+1], operator.Action{})
		e.must(err)
	}
	e.replay(ids[3]) // a skipped event returns to its place
	e.write("a", 1)
	e.awaitRows(held, 4)
	e.expectBooked("a")
	_, err := e.op.Skip(t.Context(), ids[0], operator.Action{})
	e.must(err)
	e.awaitRows(unsettled, 0)
	e.expectBooked("a", 4, 5, 6, 7)
}

func TestSkippedEventThatIsReplayedAndExhaustedHoldsLaterOnes(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(2)
	_, err := e.op.Skip(t.Context(), ids[0], operator.Action{})
	e.must(err)
	e.awaitRows(unsettled, 0)
	e.replay(ids[0])
	e.awaitRows(exhausted, 1)
	e.write("a", 1)
	e.awaitRows(held, 1)
	e.expectBooked("a", 2)
}

func TestGiveUpSkipsTheHeadLast(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(4)
	lock, err := e.Pool.Begin(t.Context())
	e.must(err)
	defer lock.Rollback(context.Background())
	_, err = lock.Exec(t.Context(), `select from mesh.outbox where id = $1 for update`, ids[3])
	e.must(err)
	result := make(chan error, 1)
	var done operator.GivenUp
	go func() {
		var err error
		done, err = e.op.GiveUp(t.Context(), operator.Unwanted{Consumer: "ledger"}, operator.Action{})
		result <- err
	}()
	e.awaitRows(`status = 'skipped' and seq > (select min(seq) from mesh.outbox)`, 2)
	if got := e.rows(exhausted); !slices.Equal(got, ids[:1]) {
		t.Errorf("exhausted while a follower is not skipped yet: %v, want the head %s", got, ids[0])
	}
	e.must(errors.Join(lock.Commit(t.Context()), <-result))
	e.awaitRows(`status = 'skipped'`, 4)
	e.expectBooked("a")
	if done.Published+done.Unpublished != 4 {
		t.Errorf("got %+v, want 4 skipped events", done)
	}
}

func TestPublishedEventsFollowInOrderAfterAnOutage(t *testing.T) {
	e := newEnv(t)
	topic := mesh.Topic[int]{Type: "payment.booked", AggregateType: "account"}
	publish := func(count int) {
		e.must(pgx.BeginFunc(t.Context(), e.Pool, func(tx pgx.Tx) (err error) {
			for i := 0; i < 10*count && err == nil; i++ {
				aggregate := fmt.Sprint("a", i%10)
				e.written[aggregate]++
				_, err = outbox.New(nil).Publish(t.Context(), tx, topic.New(aggregate, e.written[aggregate]))
			}
			return err
		}))
	}
	e.setFails(func(string, int) error { return errDown })
	publish(5) // history
	e.relay()
	e.Handle(inOrder(mesh.Handle(topic.Subscriber("ledger", mesh.FromOldest), e.book)))
	e.awaitRows(exhausted, 10)
	publish(5)
	e.awaitRows(held, 90)
	e.setFails(nil)
	e.replay(e.rows(exhausted)...)
	publish(2) // these race with the release
	e.awaitRows(`true`, 120)
	e.expectAllInOrder()
}

func TestParkedEventHoldsItsAggregate(t *testing.T) {
	e := newEnv(t)
	e.handle()
	ids := e.write("a", 3)
	_, err := e.Pool.Exec(t.Context(), `update mesh.outbox set payload = repeat('1', $2)::bytea where id = $1`, ids[0], e.NC.MaxPayload())
	e.must(err)
	e.relay()
	e.awaitRows(held, 2)
	e.expectBooked("a")
	_, err = e.op.Skip(t.Context(), ids[0], operator.Action{})
	e.must(err)
	e.awaitRows(unsettled, 0)
	e.expectBooked("a", 2, 3)
}

func TestAnotherOutboxWithTheSameAggregateIsNotHeld(t *testing.T) {
	e := newEnv(t)
	e.start(3)
	other := envOf(t, meshtest.On(t, meshtest.New(t).Pool, e.NC))
	other.written["a"] = 100
	other.relay()
	other.write("a", 2)
	other.awaitRows(unsettled, 0)
	e.expectBooked("a", 101, 102)
}

func TestOrderIsSwitchedOnAndOffWithoutADeploy(t *testing.T) {
	e := newEnv(t)
	e.setFails(func(_ string, n int) error { return map[int]error{1: errDown}[n] })
	plain := e.subscription()
	plain.Unordered = true
	e.Handle(plain)
	e.relay()
	e.write("before", 1)
	e.awaitRows(exhausted, 1)

	e.must(engine.Of(e.mesh).Registry.SetSubscription(t.Context(), "ledger", mesh.Settings{Ordered: new(true)}, 0))
	e.write("a", 3)
	e.awaitRows(held, 2)
	e.AwaitStatus(e.write("before", 1)[0], outbox.StatusDispatched) // its exhausted event holds nothing

	e.must(engine.Of(e.mesh).Registry.SetSubscription(t.Context(), "ledger", mesh.Settings{Ordered: new(false)}, 0))
	e.write("a", 1)
	e.AwaitCount(outbox.StatusDispatched, 4)
}

// It may have been sent before the subscriber became ordered.
func TestMessageWithoutTheRelaysMarkIsReturned(t *testing.T) {
	e := newEnv(t)
	ids, stop := e.start(1)
	stop()
	row, _ := e.Row(e.write("a", 1)[0])
	state, err := operator.DefaultSchema.State(t.Context(), e.Pool)
	e.must(err)
	row.Source = state.Source
	_, err = e.mesh.JetStream().PublishMsg(t.Context(), row.Message(e.mesh.Names.EventSubject(row.Consumer, row.Type), row.MsgID()))
	e.must(err)
	e.handle()
	meshtest.Await(t, "the message's ack", func() bool {
		s, err := engine.Of(e.mesh).Registry.Subscription(t.Context(), "ledger")
		return err == nil && s.Durable.Lag() == 0
	})
	e.expectBooked("a")
	e.setFails(nil)
	e.relay()
	e.replay(ids[0])
	e.expectAllInOrder()
}

// loseRow waits for an exhausted event's dead letter, and deletes its row, as a restore of an older backup does.
func (e *env) loseRow(id string) (letter uint64) {
	e.t.Helper()
	meshtest.Await(e.t, "the dead letter", func() bool {
		e.must(engine.Of(e.mesh).DeadLetters.EachDeadLetter(e.t.Context(), meshtype.DeadFilter{}, func(d meshtype.DeadLetter) error {
			if d.ID == id {
				letter = d.Seq
			}
			return nil
		}))
		return letter > 0
	})
	_, err := e.Pool.Exec(e.t.Context(), `delete from mesh.outbox where id = $1`, id)
	e.must(err)
	return letter
}

// awaitAcks compares sequences, because a durable counts a new message only a moment after the stream has stored it.
func (e *env) awaitAcks() {
	e.t.Helper()
	stream, err := e.mesh.JetStream().Stream(e.t.Context(), e.mesh.Names.EventsStream())
	e.must(err)
	meshtest.Await(e.t, "a durable without unacked messages", func() bool {
		s, err := engine.Of(e.mesh).Registry.Subscription(e.t.Context(), "ledger")
		return err == nil && s.Durable.AckFloor >= stream.CachedInfo().State.LastSeq
	})
}

func TestDeadLetterWithoutARowIsReplayed(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(1)
	letter := e.loseRow(ids[0])
	e.setFails(nil)
	_, err := e.op.ReplayDead(t.Context(), letter, operator.Action{})
	e.must(err)
	e.awaitAcks()
	e.expectBooked("a", 1)
}

func TestDeadLetterWithoutARowOvertakesNoEvent(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(2)
	e.setFails(func(string, int) error { return errDown })
	_, err := e.op.Skip(t.Context(), ids[0], operator.Action{})
	e.must(err)
	e.awaitRows(exhausted, 1)
	letter := e.loseRow(ids[1])
	e.replay(ids[0])
	e.awaitRows(exhausted, 1)
	e.setFails(nil)
	if _, err := e.op.ReplayDead(t.Context(), letter, operator.Action{}); !errors.As(err, new(*operator.StateError)) {
		t.Fatalf("replay behind an exhausted event: %v, want a StateError", err)
	}
	e.replay(ids[0])
	e.awaitRows(unsettled, 0)
	_, err = e.op.ReplayDead(t.Context(), letter, operator.Action{})
	e.must(err)
	e.awaitAcks()
	e.expectBooked("a", 1, 2)
}

func TestReplayAtAnotherOutboxKeepsTheDeadLetter(t *testing.T) {
	e := newEnv(t)
	ids, _ := e.start(1)
	letter := e.loseRow(ids[0])
	e.setFails(nil)
	other := envOf(t, meshtest.On(t, meshtest.New(t).Pool, e.NC))
	job := operator.Action{ID: "job"} // repeats its replay without waiting a minute
	_, err := other.op.ReplayDead(t.Context(), letter, job)
	e.must(err)
	e.awaitAcks()
	_, err = e.op.ReplayDead(t.Context(), letter, job)
	e.must(err)
	e.awaitAcks()
	e.expectBooked("a", 1)
}

func TestOrderHoldsUnderRandomFailuresReplaysAndRestarts(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			e := newEnv(t)
			steps, faults := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
			e.setFails(func(string, int) error {
				return []error{errDown, errDown, mesh.Permanent(errDown), nil, nil, nil, nil, nil, nil, nil}[faults.IntN(10)]
			})
			var mu sync.Mutex
			tapped := map[string][]int{}
			tap := mesh.Tap("stats", mesh.Handle(mesh.Route[int]{Consumer: "ledger", Type: mesh.AnyType}, func(_ context.Context, d mesh.Delivery[int]) error {
				mu.Lock()
				defer mu.Unlock()
				tapped[d.AggregateID] = append(tapped[d.AggregateID], d.Data)
				return nil
			}))
			e.must(engine.Of(e.mesh).Place(t.Context(), e.subscription(), tap))
			e.Handle(tap)
			stopRelay, stopHandler := e.relay(), e.handle()
			for range 120 {
				switch n := steps.IntN(40); {
				case n == 0:
					stopRelay()
					stopRelay = e.relay()
				case n == 1:
					stopHandler()
					stopHandler = e.handle()
				case n < 10:
					heads := e.rows(exhausted)
					slices.Reverse(heads)
					e.replay(heads...)
				case n < 14: // lets the handler catch up
					e.awaitRows(`status = 'pending' and tracked_status is null`, 0)
				default:
					e.write(fmt.Sprint("a", steps.IntN(8)), 1+steps.IntN(4))
				}
			}
			e.setFails(nil)
			e.awaitRows(unsettled+` and not (`+exhausted+`) and tracked_status is distinct from 'held'`, 0)
			e.replay(e.rows(exhausted)...)
			e.expectAllInOrder()
			for aggregate, count := range e.written {
				var got []int
				meshtest.Await(t, "the tap", func() bool {
					mu.Lock()
					defer mu.Unlock()
					got = slices.Clone(tapped[aggregate])
					return len(got) >= count
				})
				if len(got) != count || !slices.IsSorted(got) {
					t.Errorf("the ordered tap got %v of %s, want 1 to %d", got, aggregate, count)
				}
			}
		})
	}
}
