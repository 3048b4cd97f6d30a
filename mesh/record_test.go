//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

// lossy is a server on which the user "deaf" acks in vain.
func lossy(t *testing.T, test func(*testing.T, *env)) {
	const config = `
		jetstream { max_file_store: 1GB }
		no_auth_user: all
		authorization { users = [
			{ user: all, password: p }
			{ user: deaf, password: p, permissions: { publish: { allow: ">", deny: "$JS.ACK.>" } } }
		] }`
	// On fake time, since a stall of AckWait would bring a message again.
	bubbleWith(t, natsd.Config{ConfigText: []byte(config)}, small, test)
}

// An ack that is lost after the outcome was stored: the message comes back, the handler does
// not run again.
func TestLostAckRunsNoHandlerAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		results []error
		calls   int
	}{
		"exhausted": {[]error{mesh.Permanent(errBoom)}, 1},
		"closed":    {[]error{errBoom, nil}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			lossy(t, func(t *testing.T, e *env) {
				short := func(s *mesh.Subscription) { s.AckWait = ackWait }
				h, fn := script(c.results...)
				refusals := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // else the client prints them
				deaf := e.handleOn(e.mesh(mesh.Config{}, userInfo("deaf"), refusals), with(orders(fn), short))
				ev := e.event("orders")
				seq := e.publish(ev)
				final := e.awaitFinal(ev.ID)
				deaf.stop()
				if h.count() != c.calls || e.durable("orders").NumAckPending != 1 {
					t.Fatalf("%d calls, %d unanswered", h.count(), e.durable("orders").NumAckPending)
				}
				before, letters := e.record("orders", ev.ID), len(e.deadLetters())

				h, fn = script(errBoom)
				e.handle(with(orders(fn), short))
				e.awaitSettled("orders", seq)
				if h.count() != 0 {
					t.Errorf("%d calls after the outcome was stored", h.count())
				}
				if after := e.record("orders", ev.ID); after.RetryCount != before.RetryCount || after.Status != before.Status || !after.UpdatedAt.Equal(before.UpdatedAt) {
					t.Errorf("record %+v, was %+v", after, before)
				}
				if n := len(e.deadLetters()); n != letters {
					t.Errorf("%d dead letters, were %d", n, letters)
				}
				// The outcome is told again, since it may be what was lost.
				await(t, "the outcome to be told again", func() bool { return len(e.outcomesOf(ev.ID)) > c.calls })
				all := e.outcomesOf(ev.ID)
				last := all[len(all)-1]
				if last.Attempt != final.Attempt || last.Code != final.Code || last.Exhausted != final.Exhausted ||
					last.RetryCount != final.RetryCount || !last.StartedAt.Equal(final.StartedAt) || last.Duration != final.Duration || last.Instance == final.Instance {
					t.Errorf("outcome %+v, want that of %+v from another instance", last, final)
				}
			})
		})
	}
}

func TestRecordDecidesOverARedelivery(t *testing.T) {
	t.Parallel()
	recordDecides(t, start(t), true)
}

// The server's count of deliveries is no proof: it is lost with the durable, and the end of it
// with the server's process.
func TestRecordDecidesOverADeliveryThatLooksLikeTheFirst(t *testing.T) {
	t.Parallel()
	recordDecides(t, start(t), false)
}

func recordDecides(t *testing.T, e *env, redelivered bool) {
	later := time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	one := []mesh.Attempt{{Number: 4, Instance: "other", StartedAt: later.Add(-2 * time.Hour), Duration: time.Second}}
	for i, c := range []struct {
		name       string
		record     meshtype.Record
		generation int // of the message
		calls      int
		attempt    int
		unanswered int
		outcome    string // code; "-" for none
	}{
		{"none", meshtype.Record{}, 0, 1, 1, 0, ""},
		{"failed, not yet due", meshtype.Record{Status: meshtype.RecordFailed, RetryCount: 4, NextRetryAt: later, ErrorCode: "x", Attempts: one}, 0, 0, 0, 1, "x"},
		{"failed, due", meshtype.Record{Status: meshtype.RecordFailed, RetryCount: 4, NextRetryAt: later.Add(-2 * time.Hour), ErrorCode: "x", Attempts: one}, 0, 1, 5, 0, ""},
		{"exhausted", meshtype.Record{Status: meshtype.RecordFailed, RetryCount: 4, Exhausted: true, ErrorCode: "x", Attempts: one}, 0, 0, 0, 0, "x"},
		{"closed", meshtype.Record{Status: meshtype.RecordDispatched, RetryCount: 4, Attempts: one}, 0, 0, 0, 0, ""},
		{"of a later generation", meshtype.Record{Status: "skipped", Generation: 1, RetryCount: 4, Attempts: one}, 0, 0, 0, 0, "-"},
		{"exhausted, replayed since", meshtype.Record{Status: meshtype.RecordFailed, RetryCount: 4, Exhausted: true, ErrorCode: "x", Attempts: one}, 1, 1, 1, 0, ""},
		{"closed, replayed since", meshtype.Record{Status: meshtype.RecordDispatched, RetryCount: 4, Attempts: one}, 1, 1, 1, 0, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			consumer := fmt.Sprint("c", i)
			h, fn := script()
			sub := mesh.Handle(mesh.RawRoute(consumer, ordered), fn)
			e := &env{t: t, Names: e.Names, js: e.js, source: e.source, connect: e.connect}
			e.bind(sub)
			ev := e.event(consumer)
			ev.Generation = c.generation
			if c.record.Status != "" {
				c.record.EventID = ev.ID
				c.record.Subscription = consumer
				c.record.Consumer = consumer
				c.record.EventType = ordered
				c.record.MaxRetries = 10
				c.record.Source = e.source
				e.putRecord(c.record)
			}
			seq := e.publish(ev)
			if redelivered {
				e.takeAndHandBack(consumer, 1)
			}
			e.handle(sub)
			if c.unanswered == 0 {
				e.awaitSettled(consumer, seq)
			} else {
				e.awaitOutcome(ev.ID, 1)
			}
			if n := h.count(); n != c.calls {
				t.Errorf("%d calls, want %d", n, c.calls)
			} else if n == 1 {
				if d := h.of(ev.ID)[0]; d.Attempt != c.attempt || d.Redelivered != (redelivered || c.attempt > 1) {
					t.Errorf("attempt %d, redelivered %v", d.Attempt, d.Redelivered)
				}
			}
			all := e.outcomesOf(ev.ID)
			if c.outcome == "-" {
				if len(all) != 0 {
					t.Errorf("outcomes %+v", all)
				}
			} else if len(all) != 1 || all[0].Code != c.outcome || all[0].RetryCount != c.record.RetryCount || all[0].Exhausted != (c.record.Exhausted && c.calls == 0) {
				t.Errorf("outcomes %+v", all)
			}
			if d := e.durable(consumer); d.NumAckPending != c.unanswered {
				t.Errorf("%d unanswered, want %d", d.NumAckPending, c.unanswered)
			}
			r := e.record(consumer, ev.ID)
			if c.calls == 1 && c.record.Status != "" && (r.Status != meshtype.RecordDispatched || r.RetryCount != 4 || r.Generation != c.generation) {
				t.Errorf("record %+v", r)
			}
			if letters := len(e.messages(e.DeadStream(), 1)); c.record.Exhausted && c.calls == 0 && letters == 0 {
				t.Error("no dead letter of the exhausted event")
			}
		})
	}
}

// An exhausted event that an operator replays gets one more attempt, and keeps its history.
func TestReplayOfAnExhaustedEventIsOneMoreAttempt(t *testing.T) {
	t.Parallel()
	e := start(t)
	h, fn := script(errBoom)
	e.handle(with(orders(fn), func(s *mesh.Subscription) { s.MaxAttempts = 2 }))
	ev := e.event("orders")
	e.awaitSettled("orders", e.publish(ev))
	ev.Generation = 1
	e.awaitSettled("orders", e.publishReplay("orders", ev))
	r := e.record("orders", ev.ID)
	if h.count() != 3 || r.RetryCount != 3 || !r.Exhausted || r.Generation != 1 || len(r.Attempts) != 3 {
		t.Errorf("%d calls, record %+v", h.count(), r)
	}
	if o := e.awaitFinal(ev.ID); o.Generation != 1 || o.Attempt != 1 || o.RetryCount != 3 || !o.Exhausted {
		t.Errorf("outcome %+v", o)
	}
	if letters := e.deadLetters(); len(letters) != 2 || letters[1].Header.Get("Nats-Msg-Id") != ev.ID+"#orders#1" {
		t.Errorf("%d dead letters", len(letters))
	}
}

// The store is lost while a handler runs. What the run knew of the event's failures it still knows.
func TestFailuresCountOnWhenTheirRecordIsLostDuringARun(t *testing.T) {
	t.Parallel()
	for name, result := range map[string]error{"the run fails": errBoom, "the run succeeds": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := start(t)
			second, end := make(chan struct{}), make(chan struct{})
			sub := mesh.Handle(mesh.RawRoute("orders", ordered), func(_ context.Context, d mesh.Delivery[[]byte]) error {
				if d.Attempt == 1 {
					return errBoom
				}
				second <- struct{}{}
				<-end
				return result
			})
			sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
			sub.MaxAttempts = 2
			e.handle(sub)
			ev := e.event("orders")
			e.publish(ev)
			receive(t, "the second run", second)
			e.empty("KV_" + e.FailuresBucket())
			close(end)

			want := 1
			if result != nil {
				want = 2
			}
			got := e.awaitOutcome(ev.ID, 2)
			if got.Attempt != 2 || got.RetryCount != want || got.Exhausted != (result != nil) {
				t.Errorf("outcome %+v, want attempt 2 and retryCount %d", got, want)
			}
			if rec := e.awaitRecord("orders", ev.ID, want); rec.RetryCount != want {
				t.Errorf("record %+v, want retryCount %d", rec, want)
			}
		})
	}
}

// The answer to a record's write is lost and asked for again, while a later attempt has ended elsewhere: the delivery log
// needs the failed attempt all the same.
func TestFailedAttemptThatALaterOneOvertookIsTold(t *testing.T) {
	t.Parallel()
	e := start(t)
	m := e.mesh(mesh.Config{Instance: "one"})
	e.handleOn(m, orders(func(_ context.Context, d mesh.Delivery[[]byte]) error {
		e.putRecord(meshtype.Record{
			EventID: d.ID, Subscription: "orders", Source: d.Source, Consumer: "orders", EventType: d.Type,
			Status: meshtype.RecordDispatched, RetryCount: 1, MaxRetries: 10,
			Attempts: []mesh.Attempt{{Number: 1, Instance: "one", ErrorCode: "boom"}, {Number: 2, Instance: "two"}},
		})
		return errBoom
	}))
	ev := e.event("orders")
	e.awaitSettled("orders", e.publish(ev))
	var attempts []int
	for _, o := range e.outcomesOf(ev.ID) {
		attempts = append(attempts, o.Attempt)
		if o.Succeeded() != (o.Attempt == 2) {
			t.Errorf("got outcome %+v, want success at attempt 2 only", o)
		}
	}
	slices.Sort(attempts)
	if !slices.Equal(attempts, []int{1, 2}) {
		t.Errorf("attempts %v were told", attempts)
	}
}

// The store was wiped: the event failed once more before its outbox had heard of two failures, and came again when it had.
func TestRecordMadeAnewCountsWhatItsMessageKnows(t *testing.T) {
	t.Parallel()
	e := start(t)
	ev := e.event("orders")
	e.putRecord(meshtype.Record{
		Status: meshtype.RecordFailed, EventID: ev.ID, Subscription: "orders", Source: ev.Source, Consumer: ev.Consumer, EventType: ev.Type,
		RetryCount: 1, MaxRetries: 10, ErrorCode: mesh.CodeError, Attempts: []mesh.Attempt{{Number: 1, ErrorCode: mesh.CodeError}},
	})
	_, fn := script(mesh.RetryAfter(time.Hour, errBoom))
	e.handle(orders(fn))
	ev.Failures = 2
	ev.LastAttempt = 2
	ev.Republished = true
	e.publish(ev)
	await(t, "the next failure", func() bool { return e.record("orders", ev.ID).RetryCount > 1 })
	if r := e.record("orders", ev.ID); r.RetryCount != 3 || r.Attempts[len(r.Attempts)-1].Number != 3 {
		t.Errorf("record %+v", r)
	}
}

// A read of a record is one request; of a bucket that was made anew it finds the new one.
func TestReadOfARecordAsksOnce(t *testing.T) {
	t.Parallel()
	e := start(t)
	m, other := e.mesh(mesh.Config{}), e.mesh(mesh.Config{})
	asked, err := other.Conn().SubscribeSync("$JS.API.STREAM.>")
	if err != nil {
		t.Fatal(err)
	}
	if err := other.Conn().Flush(); err != nil {
		t.Fatal(err)
	}
	ev := e.event("orders")
	e.putRecord(meshtype.Record{EventID: ev.ID, Subscription: "orders", Status: meshtype.RecordFailed})
	read := func() *meshtype.Record {
		t.Helper()
		rec, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", ev.ID)
		if err != nil {
			t.Fatal(err)
		}
		return rec
	}
	for range 5 {
		if read() == nil {
			t.Fatal("no record")
		}
	}
	infos, gets := 0, 0
	for gets < 5 {
		msg, err := asked.NextMsg(meshtest.Patience)
		if err != nil {
			t.Fatalf("%v after %d requests", err, gets)
		}
		switch msg.Subject {
		case "$JS.API.STREAM.INFO.KV_mesh-failures":
			infos++
		case "$JS.API.STREAM.MSG.GET.KV_mesh-failures":
			gets++
		}
	}
	if infos > 1 {
		t.Errorf("it looked the bucket up %d times for 5 reads", infos)
	}
	if err := m.JetStream().DeleteStream(t.Context(), "KV_mesh-failures"); err != nil {
		t.Fatal(err)
	}
	if _, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", ev.ID); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("without a bucket: %v", err)
	}
	if err := engine.Of(m).Topology.ApplyTopology(t.Context(), small); err != nil {
		t.Fatal(err)
	}
	if rec := read(); rec != nil {
		t.Errorf("in a bucket made anew: %+v", rec)
	}
}

// A repair sends a handled event again. With the long delay of its earlier failures, the repair would take minutes.
func TestBackoffBeginsAnewAfterASuccess(t *testing.T) {
	t.Parallel()
	backoff := mesh.Backoff{Base: time.Millisecond, Cap: 1000 * time.Hour}
	busy := invoke.Failed("busy", "try again")
	var rec meshtype.Record
	rec.MaxRetries = 100
	for range 40 {
		ledger.Conclude(&rec, mesh.Attempt{}, busy, backoff)
	}
	ledger.Conclude(&rec, mesh.Attempt{}, nil, backoff)
	for n := range 5 {
		ledger.Conclude(&rec, mesh.Attempt{}, busy, backoff)
		if got, most := rec.NextRetryAt.Sub(rec.UpdatedAt), backoff.Base<<n; got > most {
			t.Fatalf("failure %d after the success is retried in %v, want at most %v", n+1, got, most)
		}
	}
}
