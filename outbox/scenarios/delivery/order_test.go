//go:build full

package delivery

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A serialWriter writes numbered events, each aggregate's in transactions that a lock puts in order.
// Beside it transactions roll back and others take long, so that numbers come late or never.
type serialWriter struct {
	pool       *pgxpool.Pool
	aggregates int
	slow       time.Duration // what a transaction takes at most
	next       []atomic.Int64
}

func newSerialWriter(pool *pgxpool.Pool, aggregates int, slow time.Duration) *serialWriter {
	return &serialWriter{pool: pool, aggregates: aggregates, slow: slow, next: make([]atomic.Int64, aggregates)}
}

// write writes the next n events of an aggregate, one or two in a transaction.
func (w *serialWriter) write(ctx context.Context, aggregate int, n int64) error {
	for until := w.next[aggregate].Load() + n; w.next[aggregate].Load() < until; {
		rollback := rand.IntN(5) == 0
		count := rand.Int64N(2) + 1
		err := pgx.BeginFunc(ctx, w.pool, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `select pg_advisory_xact_lock($1)`, 1000+aggregate); err != nil {
				return err
			}
			first := w.next[aggregate].Load()
			for i := range count {
				ev := meshtest.Event("orders")
				ev.AggregateID = fmt.Sprint("o-", aggregate)
				ev.Payload = fmt.Appendf(nil, `%d`, first+i)
				if _, err := outbox.New(nil).Write(ctx, tx, ev); err != nil {
					return err
				}
			}
			if w.slow > 0 && rand.IntN(3) == 0 {
				time.Sleep(rand.N(w.slow))
			}
			if rollback {
				return errRolledBack
			}
			// Only the holder of the lock gets here; the number is taken if the commit succeeds.
			w.next[aggregate].Store(first + count)
			return nil
		})
		if err != nil && err != errRolledBack {
			return err
		}
	}
	return nil
}

var errRolledBack = fmt.Errorf("rolled back on purpose")

// writeAll writes n more events of each aggregate, all at once.
func (w *serialWriter) writeAll(t *testing.T, n int64) {
	t.Helper()
	var wg sync.WaitGroup
	for a := range w.aggregates {
		for range 2 { // two writers of an aggregate, of which one waits for the other
			wg.Go(func() {
				if err := w.write(t.Context(), a, n/2); err != nil {
					t.Error(err)
				}
			})
		}
	}
	wg.Wait()
}

// stored are the numbers of each aggregate as they stand in the stream, each event's first message.
func stored(t *testing.T, m *mesh.Mesh, consumer string) map[string][]int64 {
	t.Helper()
	stream, err := fixture.PatientJetStream(t, m.Conn()).Stream(t.Context(), m.Names.EventsStream())
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	got := map[string][]int64{}
	for seq := stream.CachedInfo().State.FirstSeq; seq <= stream.CachedInfo().State.LastSeq; seq++ {
		msg, err := stream.GetMsg(t.Context(), seq)
		if err != nil {
			t.Fatal(err)
		}
		for _, ev := range wire.EventsOf(msg.Header, msg.Data) {
			var n int64
			if err := json.Unmarshal(ev.Payload, &n); err != nil {
				t.Fatal(err)
			}
			if !seen[ev.ID] && ev.Consumer == consumer {
				got[ev.AggregateID] = append(got[ev.AggregateID], n)
			}
			seen[ev.ID] = true
		}
	}
	return got
}

func (w *serialWriter) check(t *testing.T, m *mesh.Mesh) {
	t.Helper()
	got := stored(t, m, "orders")
	for a := range w.aggregates {
		list := got[fmt.Sprint("o-", a)]
		if int64(len(list)) != w.next[a].Load() {
			t.Errorf("aggregate %d: the stream holds %d events, want %d", a, len(list), w.next[a].Load())
		}
		for i, n := range list {
			if n != int64(i) {
				t.Errorf("aggregate %d: the stream holds %v, want them in order", a, list[max(0, i-5):min(len(list), i+20)])
				break
			}
		}
	}
}

func inOrder(s *fixture.Sink) mesh.Subscription {
	sub := s.On("orders")
	sub.AckWait = 2 * time.Second
	return sub
}

// Rows that were written before the consumer had an owner, rows that are written meanwhile, numbers
// that come late.
func TestRowsOfAnAggregateReachTheStreamInTheOrderOfTheirCommits(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	w := newSerialWriter(env.Pool, 6, 20*time.Millisecond)
	env.Relay(outbox.RelayConfig{BatchSize: 20, MaxInFlight: 16})
	w.writeAll(t, 40)
	var s fixture.Sink
	done := make(chan struct{})
	go func() { defer close(done); w.writeAll(t, 60) }()
	m, _ := env.Handle(inOrder(&s))
	<-done
	w.writeAll(t, 60)
	total := 0
	for a := range w.next {
		total += int(w.next[a].Load())
	}
	env.AwaitCount(outbox.StatusDispatched, total)
	w.check(t, m)
}

// A number that comes late, and the next one right behind it.
//
//test:slow
func TestLateRowGoesBeforeTheNextOfItsAggregate(t *testing.T) {
	t.Parallel()
	var s fixture.Sink
	testLateRows(t, &s, "orders", inOrder(&s))
}

func TestOrderedTapGetsCommitOrderWithoutAnOrderedOwner(t *testing.T) {
	t.Parallel()
	t.Run("no owner", func(t *testing.T) {
		t.Parallel()
		var s fixture.Sink
		testLateRows(t, &s, "audit-on-orders", mesh.Tap("audit", inOrder(&s)))
	})
	t.Run("unordered owner", func(t *testing.T) {
		t.Parallel()
		var s, owner fixture.Sink
		testLateRows(t, &s, "audit-on-orders", mesh.Tap("audit", inOrder(&s)), owner.On("orders"))
	})
}

func testLateRows(t *testing.T, s *fixture.Sink, consumer string, subs ...mesh.Subscription) {
	env := meshtest.New(t)
	m, _ := env.Handle(subs...)
	env.Relay(outbox.RelayConfig{})
	const rounds = 60
	numbered := func(aggregate string, n int) mesh.Event {
		ev := meshtest.Event("orders")
		ev.AggregateID = aggregate
		ev.Payload = fmt.Appendf(nil, "%d", n)
		return ev
	}
	for round := range rounds {
		aggregate := fmt.Sprint("o-", round)
		late, err := env.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := outbox.New(nil).Write(t.Context(), late, numbered(aggregate, 0)); err != nil {
			t.Fatal(err)
		}
		other := env.Write(numbered(fmt.Sprint("other-", round), 0))[0].Row.ID
		meshtest.Await(t, "the relay to have come past the late row", func() bool { return s.Has(other) })
		if err := late.Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
		env.Write(numbered(aggregate, 1))
	}
	awaitRows(t, env, consumer, outbox.StatusDispatched, 3*rounds)
	got := stored(t, m, consumer)
	for round := range rounds {
		if list := got[fmt.Sprint("o-", round)]; !slices.Equal(list, []int64{0, 1}) {
			t.Errorf("round %d: the stream holds %v, want 0, 1", round, list)
		}
	}
}

// Publishes fail in the middle of the load: the server is killed.
//
//test:slow
func TestPublishErrorsKeepTheOrderOfAnAggregate(t *testing.T) {
	t.Parallel()
	env, server := fixture.OnChild(t)
	relay, _ := env.Relay(outbox.RelayConfig{})
	var s fixture.Sink
	m, _ := env.Handle(inOrder(&s))
	w := newSerialWriter(env.Pool, 4, 0)
	for round := 0; round < 3 || relay.Stats().Retried == 0 && round < 30; round++ {
		done := make(chan struct{})
		before := relay.Stats().Published
		go func() { defer close(done); w.writeAll(t, 150) }()
		meshtest.Await(t, "rows to be published", func() bool { return relay.Stats().Published > before+20 })
		// What is published now gets no answer.
		if err := server.Pause(); err != nil {
			t.Fatal(err)
		}
		w.writeAll(t, 20)
		server.Kill()
		if err := server.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-done
		t.Logf("round %d: %+v", round, relay.Stats())
	}
	total := 0
	for a := range w.next {
		total += int(w.next[a].Load())
	}
	env.AwaitCount(outbox.StatusDispatched, total)
	if relay.Stats().Retried == 0 {
		t.Error("no publish was repeated")
	}
	w.check(t, m)
}

// An event that the server refuses for ever is parked, and holds its followers; one whose
// duplicate has to be verified does not lose its place.
func TestParkedAndDoubledRowsOfAnAggregate(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	m, _ := env.Handle(inOrder(&s))
	numbered := func(n int, key string) mesh.Event {
		ev := meshtest.Event("orders")
		ev.Payload = fmt.Appendf(nil, "%d", n)
		ev.IdempotencyKey = key
		return ev
	}
	// Another action has the same message id in the stream already.
	other := meshtest.Event("orders")
	other.ID = "0198a0a0-0000-7000-8000-000000000000"
	other.Source = "other"
	other.Consumer = "others"
	other.IdempotencyKey = "taken"
	other.Payload = []byte("0")
	other.AggregateID = "elsewhere"
	other.TraceID = "t"
	other.Time = time.Now()
	if _, err := m.JetStream().PublishMsg(t.Context(), other.Message(m.Names.EventSubject(other.Consumer, other.Type), other.MsgID())); err != nil {
		t.Fatal(err)
	}
	written := env.Write(numbered(0, ""), numbered(1, "taken"), numbered(2, ""), numbered(3, "refused"), numbered(4, ""))
	// What was written under a larger limit than the server has now.
	if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set payload = convert_to(repeat('1', 1100000), 'UTF8') where idempotency_key = 'refused'`); err != nil {
		t.Fatal(err)
	}
	env.Relay(outbox.RelayConfig{MaxInFlight: 1})
	env.AwaitCount(outbox.StatusDispatched, 3)
	env.AwaitCount(outbox.StatusFailed, 1)
	if _, err := (operator.Operator{DB: env.Pool, Mesh: m}).Skip(t.Context(), written[3].Row.ID, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, 4)
	if got := stored(t, m, "orders")["O-1"]; !slices.Equal(got, []int64{0, 1, 2, 4}) {
		t.Errorf("the stream holds %v, want 0, 1, 2, 4", got)
	}
}

// blockedByBad is an ordered subscription that fails events with the payload "bad", and tries them again after up to an hour.
func blockedByBad(s *fixture.Sink) mesh.Subscription {
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		if string(d.Payload) == `"bad"` {
			return errRolledBack
		}
		return s.Handle(ctx, d)
	})
	sub.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
	return sub
}

// The followers of an event that an operator skips go on at once.
func TestSkippedHeadLetsItsFollowersGoOn(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var s fixture.Sink
	m, _ := env.Handle(blockedByBad(&s))
	bad := meshtest.Event("orders")
	bad.Payload = []byte(`"bad"`)
	written := env.Write(bad, meshtest.Event("orders"), meshtest.Event("orders"))
	head := written[0].Row.ID
	env.AwaitStatus(head, outbox.StatusFailed)
	other := meshtest.Event("orders")
	other.AggregateID = "O-2"
	env.AwaitStatus(env.Write(other)[0].Row.ID, outbox.StatusDispatched)
	meshtest.Await(t, "the blocked aggregate", func() bool {
		blocked, err := engine.Of(m).Ledger.Blocked(t.Context(), "orders")
		if err != nil {
			t.Fatal(err)
		}
		return len(blocked) == 1 && blocked[0].Head.EventID == head
	})
	op := operator.Operator{DB: env.Pool, Mesh: m}
	if _, err := op.Skip(t.Context(), head, operator.Action{By: "anna", Reason: "sent by mail"}); err != nil {
		t.Fatal(err)
	}
	for _, follower := range written[1:] {
		env.AwaitStatus(follower.Row.ID, outbox.StatusDispatched) // the head's next attempt is up to an hour away
	}
	if row, _ := env.Row(head); row.Status != outbox.StatusSkipped || s.Has(head) {
		t.Errorf("the head is %s", row.Status)
	}
}
