//go:build full

package command_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// executions counts how often each command was executed.
type executions struct {
	mu sync.Mutex
	by map[string]int
}

func (x *executions) note(id string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.by == nil {
		x.by = map[string]int{}
	}
	x.by[id]++
}

func (x *executions) counts() map[string]int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return maps.Clone(x.by)
}

// ends counts the rows whose command has ended, and those whose command has not.
func ends(t *testing.T, db *meshtest.Env) (ended, open int) {
	t.Helper()
	if err := db.Pool.QueryRow(t.Context(), `select count(*) filter (where command_ended), count(*) filter (where not command_ended) from mesh.outbox`).Scan(&ended, &open); err != nil {
		t.Fatal(err)
	}
	return ended, open
}

func awaitEnds(t *testing.T, db *meshtest.Env, ended, open int) {
	t.Helper()
	meshtest.Await(t, fmt.Sprintf("the outbox to know of %d commands that have ended and %d that have not", ended, open), func() bool {
		e, o := ends(t, db)
		return e == ended && o == open
	})
}

// A power cut takes the command and its report, and leaves the record of the bridge's success.
func TestCommandComesBackWhenOnlyTheBridgesRecordOutlivesAPowerCut(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	db.AwaitSource()
	id := e.enqueueTx(db, refund()).Command.ID
	row, _ := db.Row(id)
	rec := ledger.NewRecord(&row.Event, command.BridgeConsumer, time.Now())
	rec.UpdatedAt = rec.CreatedAt
	ledger.Conclude(rec, mesh.Attempt{Number: 1, StartedAt: rec.CreatedAt}, nil, mesh.Backoff{})
	if _, err := engine.Of(e.m).Ledger.Store(t.Context(), rec, 0); err != nil {
		t.Fatal(err)
	}
	db.Handle(command.Bridge(e.Commands))
	awaitEnds(t, db, 0, 1)
	e.awaitStatus(id, command.StatusPending)
}

// The whole store goes, and with it every document. Commands that have not ended come back from their outbox, others do not.
func TestLostStoreLosesNoCommandAndRepeatsNone(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	server := natstest.Child(t, "-store", dir)
	e := at(t, server.URL())
	db := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), e.nc)
	db.Mesh = mesh.Config{CreateStreams: true, Topology: meshtest.Topology}
	db.Relay(outbox.RelayConfig{})
	db.Handle(command.Bridge(e.Commands))
	e.run("sweeper", command.Sweeper{Mesh: e.m, Interval: quick().SweepInterval, Logger: e.log}.Run)
	var done executions
	var mended atomic.Bool
	execute := func(consumer string) {
		_, m := e.mesh(db.Mesh)
		e.executeOn(m, quick(), command.OnRaw(consumer, mesh.AnyType, func(_ context.Context, d command.Delivery[[]byte]) error {
			if d.AggregateID == "bad" && !mended.Load() {
				return mesh.Permanent(errors.New("no"))
			}
			done.note(d.ID)
			return nil
		}))
	}
	execute("payment")

	want := map[string]int{}
	enqueue := func(consumer, aggregate string) string {
		c := refund()
		c.Consumer = consumer
		c.AggregateID = aggregate
		id := e.enqueueTx(db, c).Command.ID
		want[id] = 1
		db.AwaitStatus(id, outbox.StatusDispatched)
		return id
	}
	for range 5 {
		e.awaitCommand(enqueue("payment", "good"))
	}
	e.awaitStatus(enqueue("payment", "bad"), command.StatusFailed)
	for range 5 {
		enqueue("shipping", "waits for an executor")
	}
	skipped, replayed := enqueue("shipping", "skipped"), enqueue("shipping", "skipped by mistake")
	for _, id := range []string{skipped, replayed} {
		if _, _, err := e.Skip(t.Context(), id, command.Action{By: "ada"}); err != nil {
			t.Fatal(err)
		}
	}
	delete(want, skipped)
	awaitEnds(t, db, 7, 6)
	if _, _, err := e.Replay(t.Context(), replayed, command.Action{By: "ada"}); err != nil {
		t.Fatal(err)
	}
	awaitEnds(t, db, 6, 7)

	server.Kill()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	mended.Store(true)
	execute("shipping")
	awaitEnds(t, db, 13, 0)
	db.AwaitCount(outbox.StatusDispatched, 13)
	if got := done.counts(); !maps.Equal(got, want) {
		t.Errorf("executed %v, want %v", got, want)
	}
}

// fieldsOfTheFirstRelease are those of its documents. They stay as they are.
var fieldsOfTheFirstRelease = strings.Fields(`id consumer commandType aggregateType aggregateId idempotencyKey payload contentType headers traceId traceParent traceState maxRetries status retryCount retriesBefore
	exhausted nextRetryAt errorCode errorMessage epoch lockedBy lockedAt leaseUntil lost attempts decidedBy reason decisionId createdAt updatedAt settledAt expiresAt`)

// A document that release 0.1 stored has only these fields, and no header that lists its outboxes.
func TestEndThatIsStoredWithoutTheHeaderOfOutboxesIsTold(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	db.Handle(command.Bridge(e.Commands))
	end := func(id string) {
		t.Helper()
		subject := "$KV.mesh-commands." + id
		stream, err := e.m.JetStream().Stream(t.Context(), "KV_mesh-commands")
		if err != nil {
			t.Fatal(err)
		}
		msg, err := stream.GetLastMsgForSubject(t.Context(), subject)
		if err != nil {
			t.Fatal(err)
		}
		known := map[string]any{}
		if err := json.Unmarshal(msg.Data, &known); err != nil {
			t.Fatal(err)
		}
		maps.DeleteFunc(known, func(field string, _ any) bool { return !slices.Contains(fieldsOfTheFirstRelease, field) })
		known["status"] = command.StatusSucceeded
		data, err := json.Marshal(known)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := e.m.JetStream().PublishMsg(t.Context(), &nats.Msg{Subject: subject, Data: data,
			Header: nats.Header{"mesh-command": {"succeeded payment payment.refund 1 0"}, "mesh-write": {"x"}}}); err != nil {
			t.Fatal(err)
		}
	}
	first, second := e.enqueueTx(db, refund()).Command.ID, e.enqueueTx(db, refund()).Command.ID
	db.AwaitCount(outbox.StatusDispatched, 2)
	awaitEnds(t, db, 0, 2)
	end(first) // nobody sees it
	e.run("sweeper", command.Sweeper{Mesh: e.m, Interval: quick().SweepInterval, Logger: e.log}.Run)
	awaitEnds(t, db, 1, 1)
	end(second)
	awaitEnds(t, db, 2, 0)
	if got := e.get(second); len(got.Headers) != 0 || len(got.Outboxes) != 1 {
		t.Errorf("got headers %v and outboxes %v, want no headers and one outbox", got.Headers, got.Outboxes)
	}
}

// The command was enqueued without an outbox, is being executed, and is written in a transaction then. Its handler ends as ever.
func TestOutboxOfACommandThatExistedIsToldOfItsEnd(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	db.Handle(command.Bridge(e.Commands))
	release := make(chan struct{})
	var done executions
	e.execute(quick(), command.OnRaw("payment", mesh.AnyType, func(_ context.Context, d command.Delivery[[]byte]) error {
		done.note(d.ID)
		<-release
		return nil
	}))
	c := keyed("existed")
	id := e.enqueue(c).ID
	e.awaitStatus(id, command.StatusRunning)
	e.enqueueTx(db, c)
	awaitEnds(t, db, 0, 1)
	close(release)
	if got := e.awaitCommand(id); got.RetryCount != 0 {
		t.Errorf("got %+v, want no failures", got)
	}
	awaitEnds(t, db, 1, 0)
	ended := keyed("ended")
	e.awaitCommand(e.enqueue(ended).ID)
	e.enqueueTx(db, ended)
	awaitEnds(t, db, 2, 0)
	if n := done.counts()[id]; n != 1 {
		t.Errorf("executed %d times, want once", n)
	}
}

// A database that was dumped and restored, or upgraded, has another source id, by which the documents do not know it.
func TestOutboxWithANewSourceIDIsToldOfItsCommands(t *testing.T) {
	t.Parallel()
	e := start(t)
	db := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), e.nc)
	_, stop := db.Relay(outbox.RelayConfig{})
	db.Handle(command.Bridge(e.Commands))
	id := e.enqueueTx(db, refund()).Command.ID
	awaitEnds(t, db, 0, 1)
	db.AwaitStatus(id, outbox.StatusDispatched)
	meshtest.Await(t, "the relay to know the bucket", func() (known bool) {
		return db.Pool.QueryRow(t.Context(), `select commands_bucket is not null from mesh.meta`).Scan(&known) == nil && known
	})
	stop()
	if _, err := db.Pool.Exec(t.Context(), `update mesh.meta set home = 'elsewhere'`); err != nil {
		t.Fatal(err)
	}
	if _, err := operator.DefaultSchema.AdoptCopy(t.Context(), db.Pool); err != nil {
		t.Fatal(err)
	}
	db.Relay(outbox.RelayConfig{})
	e.await(id, "known to both", func(c *command.Command) bool { return len(c.Outboxes) == 2 })
	e.execute(quick(), command.OnRaw("payment", mesh.AnyType, nothing))
	awaitEnds(t, db, 1, 0)
}

func TestSkippedCommandKeepsItsRowWhileItCanBeReplayed(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	db.Handle(command.Bridge(e.Commands))
	e.run("sweeper", command.Sweeper{Mesh: e.m, Interval: quick().SweepInterval, Logger: e.log}.Run)
	id := e.enqueueTx(db, refund()).Command.ID
	awaitEnds(t, db, 0, 1)
	db.AwaitStatus(id, outbox.StatusDispatched)
	skipped, _, err := e.Skip(t.Context(), id, command.Action{By: "ada"})
	if err != nil {
		t.Fatal(err)
	}
	awaitEnds(t, db, 1, 0)
	row, _ := db.Row(id)
	if kept, err := time.Parse(time.RFC3339, row.Headers["command-expires"]); err != nil || kept.Sub(skipped.ExpiresAt).Abs() > time.Hour {
		t.Errorf("the row has the headers %v, want the command's expiry, %v", row.Headers, skipped.ExpiresAt)
	}
	if _, _, err := e.Replay(t.Context(), id, command.Action{By: "ada"}); err != nil {
		t.Fatal(err)
	}
	awaitEnds(t, db, 0, 1)
	if row, _ := db.Row(id); row.Headers["command-expires"] != "" {
		t.Errorf("the row of a replayed command has the headers %v, want no expiry", row.Headers)
	}
}
