//go:build full

package command_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// writeAs writes a command through a client that lists the header tenant. It commits even if Write fails.
func writeAs(t *testing.T, db *meshtest.Env, tenant string, c command.Command) (refusal error) {
	t.Helper()
	ctx := mesh.WithHeader(mesh.WithHeader(t.Context(), "tenant", tenant), "unlisted", "x")
	err := pgx.BeginFunc(ctx, db.Pool, func(tx pgx.Tx) error {
		_, refusal = command.Write(ctx, outbox.New(db.Pool), tx, c)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return refusal
}

func TestWriteRefusesTheKeyOfAnotherAction(t *testing.T) {
	t.Parallel()
	_, db := withDatabase(t)
	first := keyed("order-8")
	for range 2 {
		if err := writeAs(t, db, "acme", first); err != nil {
			t.Fatal(err)
		}
	}
	otherConsumer, otherType, ownTenant := first, first, first
	otherConsumer.Consumer = "depot"
	otherType.Type = "payment.charge"
	ownTenant.Headers = map[string]string{"tenant": "zenith"}
	for _, c := range []struct {
		tenant string
		cmd    command.Command
		want   string
	}{
		{"acme", otherConsumer, "a key of its own"},
		{"acme", otherType, "a key of its own"},
		{"zenith", first, "put the tenant into the key"},
		{"", ownTenant, "put the tenant into the key"},
	} {
		err := writeAs(t, db, c.tenant, c.cmd)
		if !slices.Equal(fields(err), []string{"idempotencyKey"}) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %s as %q: got %v, want a FieldError for idempotencyKey with %q", c.cmd.Consumer, c.cmd.Type, c.tenant, err, c.want)
		}
	}
}

func TestKeyOfAnotherOutboxFailsTheEventOfAnotherAction(t *testing.T) {
	t.Parallel()
	e, a := withDatabase(t)
	a.Handle(command.Bridge(e.Commands))
	another := func() *meshtest.Env {
		db := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), e.nc)
		db.Relay(outbox.RelayConfig{})
		return db
	}
	refund := keyed("order-8")
	id := e.enqueueTx(a, refund).Command.ID
	a.AwaitStatus(id, outbox.StatusDispatched)

	// The same action from another outbox is a mere duplicate.
	same := another()
	e.enqueueTx(same, refund)
	same.AwaitStatus(id, outbox.StatusDispatched)

	release := refund
	release.Consumer = "depot"
	b := another()
	e.enqueueTx(b, release)
	if row := b.AwaitStatus(id, outbox.StatusFailed); row.NextRetryAt != nil || !strings.Contains(row.ErrorMessage, "a key of its own") {
		t.Errorf("got %+v, want an exhausted row with the remedy", row)
	}
	if got := e.get(id); got.Consumer != refund.Consumer || len(got.Outboxes) != 2 {
		t.Errorf("got %+v, want the refund, with only the two outboxes that wrote it", got)
	}
	a.AwaitStatus(id, outbox.StatusDispatched)
}

func TestListedHeadersReachTheHandler(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	db.Handle(command.Bridge(e.Commands))
	seen := make(chan []string, 10)
	e.execute(quick(), command.OnRaw("payment", mesh.AnyType, func(ctx context.Context, d command.Delivery[[]byte]) error {
		seen <- []string{d.Headers["tenant"], mesh.Header(ctx, "tenant"), d.Headers["unlisted"]}
		return nil
	}))
	if err := writeAs(t, db, "acme", keyed("order-8")); err != nil {
		t.Fatal(err)
	}
	e.awaitCommand(command.CommandID("order-8"))
	if got, want := <-seen, []string{"acme", "acme", ""}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestKeyOfAnotherOutboxFailsTheEventOfAnotherAggregate(t *testing.T) {
	t.Parallel()
	e, a := withDatabase(t)
	a.Handle(command.Bridge(e.Commands))
	id := e.enqueueTx(a, keyed("refund-1")).Command.ID
	a.AwaitStatus(id, outbox.StatusDispatched)

	b := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), e.nc)
	b.Relay(outbox.RelayConfig{})
	e.enqueueTx(b, keyed("refund-1")) // for another order
	if row := b.AwaitStatus(id, outbox.StatusFailed); row.NextRetryAt != nil || !strings.Contains(row.ErrorMessage, "another aggregate") {
		t.Errorf("got the error %q and a retry at %v, want an exhausted row that names the cause", row.ErrorMessage, row.NextRetryAt)
	}
	if got := e.get(id).Outboxes; len(got) != 1 {
		t.Errorf("the command has the outboxes %v, want only the first", got)
	}
}

func TestDroppedCommandThatDiffersIsWarnedOf(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	first := keyed("order-8")
	otherAmount := first
	otherAmount.Payload = []byte(`{"cents": 1}`)
	for i, c := range []command.Command{first, first, otherAmount} {
		differs := i >= 2
		var log logtest.Log
		e.log = zerolog.New(&log)
		ctx := e.log.WithContext(t.Context())
		var written command.Enqueued
		err := pgx.BeginFunc(ctx, db.Pool, func(tx pgx.Tx) (err error) {
			written, err = command.Write(ctx, outbox.New(db.Pool), tx, c)
			return err
		})
		if err != nil || written.Differs != differs || log.Has(`"warn"`, written.Command.ID, "the existing command is kept") != differs {
			t.Errorf("Write %d: got %v, Differs %v and the log %s; want Differs and a warning: %v", i, err, written.Differs, log.String(), differs)
		}
		_, e.Mesh = e.mesh(mesh.Config{})
		if id := e.enqueue(c).ID; log.Has(`"warn"`, id, "was not enqueued") != differs {
			t.Errorf("Enqueue %d: got the log %s, want a warning: %v", i, log.String(), differs)
		}
	}
}

func TestRepeatWithARelativeDelayNeitherDiffersNorWarns(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	c := keyed("order-9")
	c.NotBefore = time.Now().Add(24 * time.Hour)
	e.enqueueTx(db, c)
	c.NotBefore = c.NotBefore.Add(time.Second)
	var log logtest.Log
	ctx := zerolog.New(&log).WithContext(t.Context())
	var written command.Enqueued
	err := pgx.BeginFunc(ctx, db.Pool, func(tx pgx.Tx) (err error) {
		written, err = command.Write(ctx, outbox.New(db.Pool), tx, c)
		return err
	})
	if err != nil || !written.Existed || written.Differs || log.String() != "" {
		t.Errorf("got %+v, %v and the log %q, want a quiet repeat", written, err, &log)
	}
}

func TestWriteClaimsNoStatusOfAnExistingCommand(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	c := keyed("order-10")
	e.enqueueTx(db, c)
	if again := e.enqueueTx(db, c); !again.Existed || again.Command.Status != "" {
		t.Errorf("got %+v, want the existing command without a status", again)
	}
}
