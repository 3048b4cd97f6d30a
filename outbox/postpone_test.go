package outbox_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// What is postponed spends no attempt and holds no place in the stream: the row waits alone, and an operator may end that.
func TestPostponedEventWaitsInItsRow(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	errAway := errors.New("the printer is away")
	steps := make(chan error, 10)
	numbers := make(chan int, 10)
	sub := mesh.Handle(mesh.RawRoute("labels", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		numbers <- d.Attempt
		err := <-steps
		if err == nil {
			d.Note("printed")
		}
		return err
	})
	sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	m, _ := env.Handle(sub)
	steps <- errors.New("out of paper")
	steps <- mesh.Postpone(time.Millisecond, errAway)
	steps <- mesh.Postpone(time.Hour, errAway)
	event := meshtest.Event("labels")
	event.MaxRetries = 2
	id := env.Write(event)[0].Row.ID

	var row store.Row
	meshtest.Await(t, "the event to be postponed for an hour", func() bool {
		row, _ = env.Row(id)
		return len(numbers) == 3 && row.Status == outbox.StatusFailed && row.NextRetryAt != nil && time.Until(*row.NextRetryAt) > 30*time.Minute
	})
	if row.RetryCount != 1 || row.ErrorMessage != errAway.Error() {
		t.Errorf("row %+v; want RetryCount 1 and the postponing error", row)
	}
	durable, err := m.JetStream().Consumer(t.Context(), m.Names.EventsStream(), m.Names.OwnerDurable("labels"))
	if err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "its messages to be answered", func() bool {
		info, err := durable.Info(t.Context())
		return err == nil && info.NumAckPending == 0 && info.NumPending == 0
	})

	steps <- nil
	if _, err := (operator.Operator{DB: env.Pool, Mesh: m}).Replay(t.Context(), id, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	row = env.AwaitStatus(id, outbox.StatusDispatched)
	if row.RetryCount != 1 {
		t.Errorf("retry count %d in the end", row.RetryCount)
	}
	var attempts []operator.Attempt
	meshtest.Await(t, "the log", func() bool { _, attempts = env.Row(id); return len(attempts) == 2 })
	if attempts[0].ErrorMessage != "out of paper" || attempts[1].ErrorCode != "" || attempts[1].ErrorMessage != "printed" {
		t.Errorf("attempts %+v; want the failure 'out of paper', then a success with the note 'printed'", attempts)
	}
}
