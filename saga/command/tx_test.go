package command_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// withDatabase is an env with an outbox, whose relay runs.
func withDatabase(t *testing.T) (*env, *meshtest.Env) {
	t.Helper()
	e := start(t)
	db := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), e.nc)
	db.Relay(outbox.RelayConfig{})
	return e, db
}

func (e *env) enqueueTx(db *meshtest.Env, c command.Command) (got command.Enqueued) {
	e.t.Helper()
	err := pgx.BeginFunc(e.t.Context(), db.Pool, func(tx pgx.Tx) (err error) {
		got, err = command.Write(e.t.Context(), outbox.New(nil), tx, c)
		return err
	})
	if err != nil {
		e.t.Fatal(err)
	}
	return got
}

func TestCommandExistsIfAndOnlyIfItsTransactionCommits(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	db.Handle(command.Bridge(e.Commands))
	traces := make(chan string, 10)
	e.execute(quick(), command.On("payment", "payment.refund", func(ctx context.Context, d command.Delivery[struct{ Cents int }]) error {
		if d.IdempotencyKey == "committed" {
			traces <- mesh.TraceID(ctx)
		}
		return nil
	}))
	ctx := mesh.WithTraceID(t.Context(), "trace-1")
	c := keyed("committed")

	tx, err := db.Pool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := command.Write(ctx, outbox.New(nil), tx, keyed("rolled-back")); err != nil {
		t.Fatal(err)
	}
	if err := tx.Rollback(ctx); err != nil {
		t.Fatal(err)
	}

	if tx, err = db.Pool.Begin(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := command.Write(ctx, outbox.New(nil), tx, command.Command{Consumer: "a.b", Type: "refund", AggregateType: "order", AggregateID: "O-1", Payload: []byte("{}")}); !slices.Equal(fields(err), []string{"consumer"}) {
		t.Errorf("got %v, want a FieldError for consumer", err)
	}
	// An event of the same action has the same key.
	event := meshtest.Event("orders")
	event.IdempotencyKey = "committed"
	if w, err := outbox.New(nil).Write(ctx, tx, event); err != nil || w[0].Existed {
		t.Fatalf("Write = %+v, %v; want a new event", w, err)
	}
	first, err := command.Write(ctx, outbox.New(nil), tx, c)
	if err != nil || first.Existed || first.Command.ID != command.CommandID("committed") || first.Command.TraceID != "trace-1" || first.Command.Status != command.StatusPending {
		t.Fatalf("Write = %+v, %v; want a new pending command with the key's id and trace trace-1", first, err)
	}
	if again, err := command.Write(ctx, outbox.New(nil), tx, c); err != nil || !again.Existed || again.Differs {
		t.Errorf("second Write = %+v, %v; want Existed without Differs", again, err)
	}
	other := c
	other.Payload = []byte(`{"cents": 1}`)
	if again, err := command.Write(ctx, outbox.New(nil), tx, other); err != nil || !again.Existed || !again.Differs || string(again.Command.Payload) != string(c.Payload) {
		t.Errorf("with another payload: %+v, %v", again, err)
	}
	if _, _, err := e.Get(ctx, first.Command.ID); !errors.Is(err, command.ErrNotFound) {
		t.Errorf("before the commit: %v", err)
	}
	if err := tx.Commit(ctx); err != nil {
		t.Fatal(err)
	}
	row := db.AwaitStatus(first.Command.ID, outbox.StatusDispatched)
	got := e.awaitStatus(first.Command.ID, command.StatusSucceeded)
	if got.TraceID != "trace-1" || row.TraceID != "trace-1" || <-traces != "trace-1" || string(got.Payload) != string(c.Payload) || got.AggregateID != c.AggregateID || got.RetryCount != 0 {
		t.Errorf("got %+v from row %+v, want the enqueued command with trace trace-1 and no failures", got, row)
	}
	// Again in another transaction, and what was rolled back has come to nothing.
	if again := e.enqueueTx(db, c); !again.Existed || again.Differs {
		t.Errorf("in another transaction: %+v", again)
	}
	unkeyed := e.enqueueTx(db, refund())
	e.awaitCommand(unkeyed.Command.ID)
	if _, _, err := e.Get(ctx, command.CommandID("rolled-back")); !errors.Is(err, command.ErrNotFound) {
		t.Errorf("after a rollback: got %v, want ErrNotFound", err)
	}
	if n := len(traces); n != 0 {
		t.Errorf("executed %d times more", n)
	}
}

// awaitCommand waits until a command that was written to an outbox has succeeded.
func (e *env) awaitCommand(id string) (c command.Command) {
	e.t.Helper()
	meshtest.Await(e.t, "command "+id+" to succeed", func() (ok bool) {
		var err error
		c, _, err = e.Get(e.t.Context(), id)
		return err == nil && c.Status == command.StatusSucceeded
	})
	return c
}

// What was written in a transaction waits for room in the bucket, and spends no attempt.
func TestCommandsOfTransactionsWaitForRoom(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	e.enqueue(refund())
	e.resize(0.95)
	db.Handle(command.Bridge(e.Commands))
	id := e.enqueueTx(db, refund()).Command.ID
	row := db.AwaitStatus(id, outbox.StatusFailed)
	if row.RetryCount != 0 || row.NextRetryAt.IsZero() || !strings.Contains(row.ErrorMessage, "takes no new commands") {
		t.Errorf("got %+v, want a postponed row that names the full bucket and counts no failure", row)
	}
	e.resize(0.1)
	if _, err := (operator.Operator{DB: db.Pool, Mesh: e.m}).Replay(t.Context(), id, operator.Action{By: "ada"}); err != nil {
		t.Fatal(err)
	}
	db.AwaitStatus(id, outbox.StatusDispatched)
	e.awaitStatus(id, command.StatusPending)
}
