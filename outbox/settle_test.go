package outbox_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// What a relay took and did not settle before it was killed comes to the next one after what followed, or never, since
// the store may be lost meanwhile. A row that a later outcome settles is not published again.
func TestAttemptsWhoseOutcomesAreLostAreInTheDeliveryLog(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	_, stop := env.Relay(outbox.RelayConfig{})
	begun, proceed := make(chan struct{}, 1), make(chan struct{})
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		select {
		case begun <- struct{}{}:
		default:
		}
		<-proceed
		switch d.Attempt {
		case 1:
			return errors.New("down")
		case 2:
			return errors.New("still down")
		}
		return nil
	})
	sub.Backoff = mesh.Backoff{Base: 1, Cap: 1}
	m, _ := env.Handle(sub)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	<-begun
	stop()
	close(proceed)

	js := fixture.RelayJetStream(t, env.NC)
	var told []wire.Outcome
	var last *nats.RawStreamMsg
	meshtest.Await(t, "the outcome of the success", func() bool {
		var err error
		last, err = js.GetLastMsg(m.Names.OutcomesStream(), m.Names.OutcomeSubject("*"))
		if errors.Is(err, nats.ErrMsgNotFound) {
			return false
		}
		if err != nil {
			t.Fatal(err)
		}
		batch, err := wire.ParseOutcomes(last.Data)
		if err != nil {
			t.Fatal(err)
		}
		told = batch.Outcomes
		return told[len(told)-1].Succeeded()
	})
	if len(told) != 1 || told[0].Attempt != 3 {
		t.Fatalf("outcomes %+v; want one, of attempt 3", told)
	}
	if err := js.PurgeStream(m.Names.OutcomesStream(), &nats.StreamPurgeRequest{Sequence: last.Sequence}); err != nil {
		t.Fatal(err)
	}
	env.Relay(outbox.RelayConfig{})
	row := env.AwaitStatus(id, outbox.StatusDispatched)
	_, attempts := env.Row(id)
	if row.RetryCount != 2 || len(attempts) != 2 {
		t.Fatalf("row %+v with the attempts %+v", row, attempts)
	}
	for i, message := range []string{"down", "still down"} {
		a := attempts[i]
		if a.Generation != 0 || a.Attempt != i+1 || a.ErrorMessage != message || a.Instance != m.Instance() || a.ErrorCode == "" || a.StartedAt.IsZero() {
			t.Errorf("attempt %+v; want the next failure of generation 0, with its message, instance, code and start time", a)
		}
	}

	// They come late after all: nothing is there twice.
	fixture.Settle(t, env, "late", wire.Outcome{EventID: id, Attempt: 2, RetryCount: 2, Code: mesh.CodeError, Message: "late", StreamSeq: uint64(row.StreamSeq)})
	next := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(next, outbox.StatusDispatched)
	if _, attempts := env.Row(id); len(attempts) != 2 || attempts[1].ErrorMessage != "still down" {
		t.Errorf("attempts %+v; want 2, the second with the error 'still down'", attempts)
	}
}

// Two runs of an event can overlap, and a restored NATS gives out attempt numbers again. The failure that exhausts the
// event then need not have the highest number. No further run follows it, so a row that ignored it would never settle.
func TestExhaustionAppliesWhateverItsAttemptNumber(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	fixture.Own(t, env, "orders")
	env.Relay(outbox.RelayConfig{})
	failure := func(attempt int) wire.Outcome {
		return wire.Outcome{Attempt: attempt, RetryCount: 2, Code: mesh.CodeError, Message: "retried", RetryIn: time.Hour}
	}
	postponed := func(attempt int) wire.Outcome {
		o := failure(attempt)
		o.Postponed = true
		return o
	}
	exhausted := func(attempt int, message string) wire.Outcome {
		return wire.Outcome{Attempt: attempt, RetryCount: 3, Code: mesh.CodeError, Message: message, Exhausted: true}
	}
	last := exhausted(3, "last")
	send := func(row store.Row, outcomes ...wire.Outcome) {
		for i := range outcomes {
			outcomes[i].EventID = row.ID
			outcomes[i].StreamSeq = uint64(row.StreamSeq)
		}
		fixture.Settle(t, env, "handler", outcomes...)
		marker := env.Write(meshtest.Event("unowned"))[0].Row.ID // outcomes apply in order
		fixture.Settle(t, env, "handler", wire.Outcome{EventID: marker, Attempt: 1})
		env.AwaitStatus(marker, outbox.StatusDispatched)
	}
	for name, messages := range map[string][][]wire.Outcome{
		"after a postponement with its number": {{postponed(3)}, {last}},
		"after a later postponement":           {{postponed(4)}, {last}},
		"after a failure that NATS has lost":   {{failure(4)}, {last}},
		"behind a postponement in one message": {{postponed(3), last}},
		"ahead of one in one message":          {{last, postponed(4)}},
		"before an older exhaustion":           {{last}, {exhausted(2, "older")}},
	} {
		row := env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatching)
		for _, outcomes := range messages {
			send(row, outcomes...)
		}
		row, _ = env.Row(row.ID)
		if row.Status != outbox.StatusFailed || row.NextRetryAt != nil || row.ErrorMessage != last.Message {
			t.Errorf("%s: the row is %s with the error %q and a retry at %v; want it exhausted", name, row.Status, row.ErrorMessage, row.NextRetryAt)
		}
	}
}
