//go:build full

package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	osexec "os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A standby that is promoted has the events, and not what came of them: nothing may be taken for done on the word of NATS alone.
func TestEffectsThatAPromotedStandbyLacksAreHadAgain(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ stopped, inFlightRows, noWAL bool }{
		"without the WAL functions":      {noWAL: true},
		"while the relay works":          {},
		"with outcomes on their way":     {stopped: true},
		"with publishes it knows not of": {stopped: true, inFlightRows: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := fixture.NewPair(t)
			if test.noWAL {
				exec(t, p.Env, pgtest.RefuseWALFunctions)
			}
			gate := make(chan struct{})
			open := sync.OnceFunc(func() { close(gate) })
			t.Cleanup(open)
			var ran fixture.Runs
			once := func(consumer string, failures int) mesh.Subscription {
				return fixture.QuickRetries(outbox.Handle(outbox.New(p.Pool), mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
					<-gate
					if ran.Add(d.ID) <= failures {
						return errors.New("not yet")
					}
					return fixture.Effect(ctx, tx, d)
				}))
			}
			plain := func(consumer string, err error) mesh.Subscription {
				return mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
					<-gate
					ran.Add(d.ID)
					return err
				})
			}
			ordered := once("ledger", 0)
			m, _ := p.Handle(ordered, meshtest.Unordered(once("orders", 0)), meshtest.Unordered(once("bills", 1)),
				meshtest.Unordered(plain("mail", nil)), meshtest.Unordered(plain("stock", mesh.Permanent(errors.New("sold out")))), meshtest.Unordered(plain("skipped", nil)))
			_, stop := p.Relay(outbox.RelayConfig{})
			before := p.Write(meshtest.Event("before"))[0].Row.ID
			ids := map[string][]string{}
			for _, consumer := range []string{"ledger", "orders", "bills", "mail", "stock", "skipped"} {
				for _, w := range p.Write(fixture.Events(consumer, 5)...) {
					ids[consumer] = append(ids[consumer], w.Row.ID)
				}
			}
			p.AwaitCount(outbox.StatusDispatching, 26) // of the ordered events, only the first
			p.Part(t)
			if test.stopped {
				stop()
			}
			for _, id := range ids["skipped"] {
				if _, err := fixture.Operator(p.Env, m).Skip(t.Context(), id, operator.Action{By: "ann"}); err != nil {
					t.Fatal(err)
				}
			}
			open()
			if test.stopped {
				meshtest.Await(t, "the handlers", func() bool { // the ordered subscriber's followers need the relay
					return scan[int](t, p.Env, `select count(*) from effect where event <> all($1)`, ids["ledger"][1:]) == 11
				})
				for _, consumer := range []string{"orders", "mail", "stock"} { // a failure without its record yet would be delivered again
					fixture.AwaitAcked(t, p.Env, consumer, 0)
				}
			} else {
				p.AwaitCount(outbox.StatusDispatched, 20)
				p.AwaitCount(outbox.StatusFailed, 5)
			}
			// The start of another run of one of them, whose process was killed.
			started, err := json.Marshal(meshtype.Record{Status: meshtype.RecordStarted, Starts: 1, EventID: ids["orders"][0], Subscription: "orders", Consumer: "orders"})
			if err == nil {
				_, err = engine.Documents{Mesh: m, Bucket: m.Names.FailuresBucket()}.Put(t.Context(), "orders."+ids["orders"][0], started, 0, 0)
			}
			if err != nil {
				t.Fatal(err)
			}
			p.FailOver(t)
			if test.inFlightRows {
				exec(t, p.Env, `update mesh.outbox set status = 'pending', tracked_status = null, stream_seq = null, published_at = null where status = 'dispatching'`)
				exec(t, p.Env, `update mesh.meta set relay_low = 0`)
			}
			if test.stopped {
				exec(t, p.Env, `update mesh.meta set lease_until = null`) // the end of the lease was not copied either
				p.Relay(outbox.RelayConfig{})
			}
			awaitEffects := func(n int) {
				meshtest.Await(t, "what the standby lacked", func() bool {
					var effects int
					err := p.Pool.QueryRow(t.Context(), `select count(distinct event) from effect`).Scan(&effects)
					return err == nil && effects == n
				})
			}
			awaitEffects(10) // all but the ordered subscriber's
			fixture.RecoverWhenAsked(t, p.Env, "ledger")
			awaitEffects(15)
			for consumer, status := range map[string]string{"ledger": outbox.StatusDispatched, "orders": outbox.StatusDispatched, "bills": outbox.StatusDispatched, "mail": outbox.StatusDispatched,
				"stock": outbox.StatusFailed, "skipped": outbox.StatusSkipped} {
				for _, id := range ids[consumer] {
					row := p.AwaitStatus(id, status)
					switch n := ran.Count(id); {
					case consumer == "mail" && n < 2:
						t.Errorf("an event of mail was handled %d times: its effect may be lost", n)
					case consumer == "stock" && (n != 1 || row.NextRetryAt != nil):
						t.Errorf("an event of stock was handled %d times, and had failed for good", n)
					}
				}
			}
			if twice := scan[int](t, p.Env, `select count(*) from effect`); twice != 15 {
				t.Errorf("%d effects of 15 events", twice)
			}
			if row, _ := p.Row(before); row.Status != outbox.StatusPending {
				t.Errorf("an event without a handler is %s", row.Status)
			}
		})
	}
}

// A backup that is put in place of the database is on the same timeline, and behind what NATS has noted.
//
//test:slow
func TestEffectsThatARestoredBackupLacksAreHadAgain(t *testing.T) {
	t.Parallel()
	server := meshtest.NewPostgres(t)
	_, nc := natstest.Start(t)
	env := meshtest.On(t, server.Pool, nc)
	fixture.EffectTable(t, env)
	gate := make(chan struct{})
	open := sync.OnceFunc(func() { close(gate) })
	t.Cleanup(open)
	env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		<-gate
		return fixture.Effect(ctx, tx, d)
	}))
	_, stop := env.Relay(outbox.RelayConfig{})
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatching)
	stop()
	data := scan[string](t, env, `show data_directory`)
	copyAll := func(from, to string) {
		t.Helper()
		if err := os.RemoveAll(to); err != nil {
			t.Fatal(err)
		}
		if out, err := osexec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	if err := server.Stop(); err != nil {
		t.Fatal(err)
	}
	copyAll(data, data+".backup")
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.Pool.Reset()
	_, stop = env.Relay(outbox.RelayConfig{})
	open()
	env.AwaitStatus(id, outbox.StatusDispatched)
	stop()
	if err := server.Kill(); err != nil {
		t.Fatal(err)
	}
	copyAll(data+".backup", data)
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.Pool.Reset()
	if n := fixture.EffectsOf(t, env, id); n != 0 {
		t.Fatalf("the backup has %d effects", n)
	}
	env.Relay(outbox.RelayConfig{})
	fixture.RecoverWhenAsked(t, env, "orders")
	env.AwaitStatus(id, outbox.StatusDispatched)
	if n := fixture.EffectsOf(t, env, id); n != 1 {
		t.Errorf("the event has %d effects", n)
	}
}

// A backup is older than an event's publish, and than the window in which the stream knows the message again. The event had failed before it
// succeeded, so that a record says what became of it. Somebody holds another event's row. A third event is still scheduled in the backup.
func TestEffectOfAnEventThatWaitsInTheBackupIsHadAgain(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := fixture.WithEffects(t)
	var ran fixture.Runs
	orders := func() mesh.Subscription {
		return fixture.QuickRetries(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
			if ran.Add(d.ID) == 1 {
				return errors.New("not yet")
			}
			return fixture.Effect(ctx, tx, d)
		}))
	}
	_, stopHandler := env.Handle(orders())
	stop := fixture.StartRelay(t, env)
	id, held := env.Write(meshtest.Event("orders"))[0].Row.ID, env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatched)
	env.AwaitStatus(held, outbox.StatusDispatched)
	scheduled := env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched).ID
	stop()
	stopHandler()
	if err := fixture.RelayJetStream(t, env.NC).PurgeStream("MESH_EVENTS"); err != nil {
		t.Fatal(err)
	}

	// As the backup has it.
	exec(t, env, `with moved as (delete from mesh.outbox where id = '`+scheduled+`' returning *) insert into mesh.scheduled
		select id, now(), consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id from moved`)
	exec(t, env, `update mesh.outbox set status = 'pending', tracked_status = null, attempt = 0, retry_count = 0, stream_seq = null, published_at = null, settled_at = null`)
	exec(t, env, `delete from mesh.inbox`)
	exec(t, env, `delete from effect`)
	exec(t, env, `update mesh.meta set lease_epoch = 0, relay_low = 0`)
	stranger := fixture.LockRow(t, env, held)
	env.Handle(orders())
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the effect", func() bool { return fixture.EffectsOf(t, env, id) == 1 })
	env.AwaitStatus(id, outbox.StatusDispatched)
	env.AwaitStatus(scheduled, outbox.StatusDispatched)
	if n := fixture.EffectsOf(t, env, scheduled); n != 1 {
		t.Errorf("the scheduled event has %d effects", n)
	}
	fixture.Rollback(t, stranger)
}

// The event failed and was sent again before the failover, so the stream knows the id that the row's next message would get.
func TestEventThatWasSentAgainBeforeAFailoverIsSentOnceMore(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var ready atomic.Bool
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		switch {
		case ready.Load():
			return nil
		case d.Attempt == 1:
			return mesh.RetryAfter(time.Millisecond, errors.New("not yet"))
		case d.Attempt == 2:
			return mesh.Postpone(time.Millisecond, nil)
		}
		return mesh.Postpone(time.Second, nil)
	}))
	stop := fixture.StartRelay(t, env)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "a run of the second message", func() bool {
		row, _ := env.Row(id)
		return row.Attempt >= 3
	})
	stop()

	// As the standby has it.
	exec(t, env, `update mesh.outbox set status = 'dispatching', tracked_status = null, attempt = 0, next_retry_at = null, stream_seq = 1`)
	exec(t, env, `update mesh.meta set lease_epoch = 0, relay_low = 0`)
	ready.Store(true)
	env.Relay(outbox.RelayConfig{})
	env.AwaitStatus(id, outbox.StatusDispatched)
}

// By the lease of before a relay knows a restored backup. One that cannot begin leaves it to the next.
func TestRelayThatCannotBeginKeepsTheLeaseOfBefore(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	r, err := outbox.NewRelay(env.Pool, env.NewMesh(), outbox.RelayConfig{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	exec(t, env, `update mesh.meta set lease_holder = 'killed', lease_until = now() - interval '1 hour'`)
	want := scan[time.Time](t, env, `select lease_until from mesh.meta`)
	for range 2 {
		if before, err := fixture.LeaseBefore(t.Context(), r); err != nil || before == nil || !before.Equal(want) {
			t.Errorf("the lease before was to end at %v, want %v: %v", before, want, err)
		}
	}
}

// NATS may store a checkpoint whose answer never arrives. If the relay then restored the lease of a killed predecessor,
// the next relay would take the database for a restored backup, and run handlers again.
func TestUnconfirmedCheckpointIsNotTakenForDataLoss(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, env.Mesh)
	if err != nil {
		t.Fatal(err)
	}
	source := scan[string](t, env, `update mesh.meta set home = mesh.home() returning source_id::text`)
	// The relay cannot change this durable's MaxWaiting, so its checkpoint is never confirmed.
	_, err = m.JetStream().CreateConsumer(t.Context(), m.Names.OutcomesStream(), jetstream.ConsumerConfig{
		Durable: m.Names.OutcomesDurable(source), FilterSubject: m.Names.OutcomeSubject(source), MaxWaiting: 7,
	})
	if err != nil {
		t.Fatal(err)
	}
	exec(t, env, `update mesh.meta set lease_holder = 'killed', lease_until = now() - interval '1 hour'`)
	_, stop := env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "a second session", func() bool { return scan[bool](t, env, `select lease_epoch >= 2 from mesh.meta`) })
	stop()
	if got := scan[*time.Time](t, env, `select lease_until from mesh.meta`); got != nil && time.Since(*got) > 30*time.Minute {
		t.Errorf("the lease ends at %v, the time of the killed relay; want it released", got)
	}
}

// A command reports its end once. If the standby lacks that report, the row would stay open for a year, and a later
// loss of NATS would execute the command again.
//
//test:slow
func TestUnfinishedCommandsAreCheckedAgainAfterAFailover(t *testing.T) {
	t.Parallel()
	p := fixture.NewPair(t)
	fixture.InsertCommands(t, p.Env, time.Minute, 1)
	var bridge fixture.Sink
	p.Handle(bridge.On("jetmesh-commands"))
	_, stop := p.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to record the command bucket", func() bool {
		return scan[bool](t, p.Env, `select commands_bucket is not null from mesh.meta`)
	})
	stop()
	p.Part(t)
	exec(t, p.Env, `update mesh.outbox set command_ended = true where not command_ended`)
	p.FailOver(t)
	p.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the open command, and no other, to reach the bridge again", func() bool {
		return maps.Equal(fixture.CommandsByEnd(t, p.Env, `generation > 0 and status = 'dispatched'`), map[string]int{"false": 1})
	})
}
