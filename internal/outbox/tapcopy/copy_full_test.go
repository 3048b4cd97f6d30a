//go:build full

package tapcopy_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/operator"
	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const ofStats = `consumer = 'stats-on-orders'`

func TestTapDoesNotWaitForAnAbsentOwner(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner())()
	e.start(stats.tap("stats"))
	e.Relay(outbox.RelayConfig{MaxLag: 500})
	e.write(1, 2500) // more than one step
	stats.expect(t, span(1, 2500)...)
	if n := e.count(`consumer = 'orders' and status = 'pending'`); n < 1000 {
		t.Errorf("%d events wait in the table for their absent owner, want most", n)
	}
}

func TestTapGetsARowThatCommitsLate(t *testing.T) {
	t.Parallel()
	for name, restarts := range map[string]bool{"under one relay": false, "under the next relay": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e, stats := newEnv(t), new(log)
			e.start(owner(), stats.tap("stats"))
			stop := e.relay()
			tx, err := e.Pool.Begin(t.Context())
			e.must(err)
			defer tx.Rollback(context.Background())
			_, err = outbox.New(nil).Write(t.Context(), tx, placed.For("orders").New("O-2", 3))
			e.must(err)
			e.write(1, 2)
			stats.expect(t, 1, 2)
			e.awaitRows(`status = 'dispatched'`, 4)
			if restarts {
				stop()
				e.relay()
			}
			e.must(tx.Commit(t.Context()))
			stats.expect(t, 1, 2, 3)
		})
	}
}

func TestTapBeginsAtItsStartAndGoesOnAfterAStop(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.start(owner())
	e.relay()
	e.write(1, 3)
	e.AwaitCount(outbox.StatusDispatched, 3)
	_, err := e.Pool.Exec(t.Context(), `update mesh.outbox set published_at = now() - case payload when '1' then interval '2 days' when '2' then interval '2 hours' else interval '1 min' end`)
	e.must(err)
	starts := map[string]mesh.Start{"default": {}, "new": {New: true}, "since": {Since: time.Now().Add(-24 * time.Hour)}}
	logs := map[string]*log{}
	run := func() (stop func()) {
		var subs []mesh.Subscription
		for name, start := range starts {
			if logs[name] == nil {
				logs[name] = new(log)
			}
			s := logs[name].tap(name)
			s.Start = start
			subs = append(subs, s)
		}
		return e.start(subs...)
	}
	stop := run()
	e.write(4, 4)
	e.AwaitCount(outbox.StatusDispatched, 4+2+1+3)
	stop()
	e.write(5, 5)
	starts["since"] = mesh.Start{Since: time.Now().Add(-72 * time.Hour)} // a start counts once
	run()
	logs["default"].expect(t, 3, 4, 5)
	logs["new"].expect(t, 4, 5)
	logs["since"].expect(t, 2, 3, 4, 5)
}

func TestAddedTypeGetsItsPastUnlessTheTapIsOrdered(t *testing.T) {
	t.Parallel()
	paid := mesh.Topic[int]{Type: "order.paid", AggregateType: "order"}
	for ordered, want := range map[bool][]int{false: {1, 2}, true: {2}} {
		t.Run(fmt.Sprint("ordered=", ordered), func(t *testing.T) {
			t.Parallel()
			e, first, added := newEnv(t), new(log), new(log)
			e.start(owner(), mesh.Handle(paid.For("orders"), succeed))
			tap := first.tap("stats")
			tap.Unordered = !ordered
			stop := e.start(tap)
			e.relay()
			e.Write(paid.For("orders").New("O-1", 1))
			e.write(7, 7)
			e.AwaitCount(outbox.StatusDispatched, 3)
			stop()

			e.start(tap, mesh.Tap("stats", mesh.Handle(paid.For("orders"), added.handle)))
			e.awaitRows(ofStats+` and status = 'dispatched'`, len(want))
			e.Write(paid.For("orders").New("O-1", 2))
			added.expect(t, want...)
			first.expect(t, 7)
		})
	}
}

func TestExhaustedCopyHoldsItsAggregateUntilItsReplay(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	var mended atomic.Bool
	tap := mesh.Tap("stats", mesh.Handle(placed.For("orders"), func(ctx context.Context, d mesh.Delivery[int]) error {
		if !mended.Load() {
			return mesh.Permanent(errors.New("no"))
		}
		return stats.handle(ctx, d)
	}))
	e.start(owner(), tap)
	e.relay()
	e.write(1, 3)
	e.awaitRows(`consumer = 'orders' and status = 'dispatched'`, 3)
	e.awaitRows(ofStats+` and tracked_status = 'held'`, 2)
	var id string
	e.must(e.Pool.QueryRow(t.Context(), `select id::text from mesh.outbox where status = 'failed'`).Scan(&id))
	mended.Store(true)
	_, err := operator.Operator{DB: e.Pool, Mesh: e.NewMesh()}.Replay(t.Context(), id, operator.Action{})
	e.must(err)
	stats.expect(t, 1, 2, 3)
}

func TestRemovedTapLeavesNothingWaiting(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner())
	e.start(stats.tap("stats"))()
	e.relay()
	e.write(1, 3)
	e.awaitRows(ofStats, 3)
	e.must(engine.Of(e.NewMesh()).Registry.RemoveSubscription(t.Context(), "stats", meshtype.RemoveOptions{Force: true}))
	e.awaitRows(ofStats+` and status = 'skipped'`, 3)
	e.AwaitStatus(e.write(4, 4)[0], outbox.StatusDispatched)
	e.awaitNoMessagesOfStats()

	again := stats.tap("stats")
	again.Start.New = true
	e.start(again)
	e.write(5, 5)
	stats.expect(t, 5)
}

func (e *env) awaitNoMessagesOfStats() {
	e.t.Helper()
	js := fixture.RelayJetStream(e.t, e.NC)
	subjects := e.NewMesh().Names.EventSubject("stats-on-orders", ">")
	meshtest.Await(e.t, "the tap's messages to go", func() bool { return fixture.StreamCount(e.t, js, subjects) == 0 })
}

// The relay may send a copy just after the removal has deleted the tap's messages.
func TestMessageThatOutlivesItsTapIsDeleted(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner())
	e.start(stats.tap("stats"))()
	stop := e.relay()
	e.write(1, 1)
	e.awaitRows(ofStats, 1)
	stop()
	m := e.NewMesh()
	e.must(engine.Of(m).Registry.RemoveSubscription(t.Context(), "stats", meshtype.RemoveOptions{Force: true}))
	_, err := m.JetStream().Publish(t.Context(), m.Names.EventSubject("stats-on-orders", placed.Type), []byte("1"))
	e.must(err)
	e.relay()
	e.awaitNoMessagesOfStats()
}

func TestRenamedTapKeepsItsCopies(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner())
	e.start(stats.tap("stats"))()
	e.relay()
	e.write(1, 2)
	e.awaitRows(ofStats, 2)
	m := e.NewMesh()
	e.must(engine.Of(m).Registry.RenameSubscription(t.Context(), "stats", "figures", true))
	m.Handle(stats.tap("figures"))
	if err := engine.Of(m).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "a renamed tap keeps its first name") {
		t.Errorf("under the new name alone: %v", err)
	}
	renamed := stats.tap("stats")
	renamed.Name = "figures"
	e.start(renamed)
	e.write(3, 3)
	stats.expect(t, 1, 2, 3)
}

func TestMovedTapKeepsItsCopies(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner())
	e.start(stats.tap("stats"))()
	e.relay()
	e.write(1, 2)
	e.awaitRows(ofStats, 2)
	e.awaitRows(ofStats+` and published_at is not null`, 1)
	_, err := operator.Operator{DB: e.Pool, Mesh: e.NewMesh()}.Move(t.Context(), mesh.Move{From: "stats", To: "figures"}, operator.MoveOptions{NoInbox: true})
	e.must(err)
	moved := stats.tap("stats")
	moved.Name = "figures"
	e.start(moved)
	e.write(3, 3)
	stats.expect(t, 1, 2, 3)
}

func TestOperatorNamesATapsSources(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner(), mesh.Handle(placed.For("billing"), succeed))
	e.start(stats.tap("stats"))()
	e.relay()
	_, err := engine.Of(e.NewMesh()).Registry.RefilterSubscription(t.Context(), "stats", []string{"billing"}, meshtype.RefilterOptions{Force: true})
	e.must(err)
	e.start(mesh.Tap("stats", mesh.Handle(placed.For("billing"), stats.handle)))
	e.write(1, 1)
	e.Write(placed.For("billing").New("O-1", 2))
	stats.expect(t, 2)
	e.awaitRows(`status not in ('dispatched', 'skipped')`, 0)
}

func TestRelayRestoresAStoppedTapThatNATSHasLost(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner())
	e.start(stats.tap("stats"))()
	e.relay()
	e.write(1, 1)
	e.awaitRows(ofStats, 1)
	registry := engine.Of(e.NewMesh()).Registry
	e.must(registry.Checkpoints.Delete(t.Context(), floors.Taps))
	meshtest.Await(t, "the tap's declaration", func() bool {
		all, err := registry.Taps(t.Context())
		return err == nil && len(all.Of("orders")) == 1
	})
	e.write(2, 2)
	e.awaitRows(ofStats, 2)
}

func TestEventThatWasSkippedBeforeItWasSentReachesATapOnlyByItsReplay(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner(), stats.tap("stats"))
	ids := e.write(1, 2)
	ids = append(ids, e.Write(meshtest.Event("orders"))[0].Row.ID) // the tap lacks this type
	o := operator.Operator{DB: e.Pool, Mesh: e.NewMesh()}
	for _, id := range []string{ids[0], ids[2]} {
		_, err := o.Skip(t.Context(), id, operator.Action{Reason: "a mistake"})
		e.must(err)
	}
	e.relay()
	stats.expect(t, 2)
	e.awaitRows(`consumer = 'orders' and seq <= (select place from mesh.tap)`, 3)

	for _, id := range []string{ids[2], ids[0]} {
		_, err := o.Replay(t.Context(), id, operator.Action{})
		e.must(err)
	}
	stats.expect(t, 2, 1)
	e.awaitRows(`consumer = 'orders' and published_at is not null`, 3)
	if n := e.count(ofStats); n != 2 {
		t.Errorf("the tap has %d copies, want only the 2 of its type", n)
	}
}

// The replay's line finds it in the table, before any scan of the reader does.
func TestReplayThatItsLineSendsReachesATap(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner(), stats.tap("stats"))
	skipped := e.write(1, 1)[0]
	o := operator.Operator{DB: e.Pool, Mesh: e.NewMesh()}
	_, err := o.Skip(t.Context(), skipped, operator.Action{Reason: "a mistake"})
	e.must(err)
	exhausted := e.Write(meshtest.Event("orders"))[0].Row.ID // so that each line asks the table
	_, err = e.Pool.Exec(t.Context(), `update mesh.outbox set status = 'failed', tracked_status = 'failed' where id = $1`, exhausted)
	e.must(err)
	e.write(2, 2)
	e.Relay(outbox.RelayConfig{PollInterval: 10 * time.Minute})
	stats.expect(t, 2)
	e.awaitRows(`status = 'dispatched'`, 2)
	_, err = e.Pool.Exec(t.Context(), `update mesh.outbox set status = 'pending', tracked_status = 'held', generation = generation + 1 where id = $1`, skipped)
	e.must(err)
	e.write(3, 3)
	e.awaitRows(`consumer = 'orders' and status = 'dispatched'`, 3)
	e.awaitRows(ofStats, 3)
}

func TestReplayedEventKeepsItsPlaceAtATapThatIsBehind(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner(), stats.tap("stats"))
	_, err := e.Pool.Exec(t.Context(), `alter table mesh.outbox add constraint broken check (consumer <> 'stats-on-orders' or payload <> '1')`)
	e.must(err)
	stop := e.relay()
	meshtest.Await(t, "the relay to know the tap", func() (known bool) {
		return e.Pool.QueryRow(t.Context(), `select exists (select from mesh.tap)`).Scan(&known) == nil && known
	})
	stop()
	second := e.write(1, 2)[1]
	o := operator.Operator{DB: e.Pool, Mesh: e.NewMesh()}
	_, err = o.Skip(t.Context(), second, operator.Action{Reason: "a mistake"})
	e.must(err)
	_, err = o.Replay(t.Context(), second, operator.Action{})
	e.must(err)
	e.relay()
	e.awaitRows(`consumer = 'orders' and status = 'dispatched'`, 2)
	_, err = e.Pool.Exec(t.Context(), `alter table mesh.outbox drop constraint broken`)
	e.must(err)
	stats.expect(t, 1, 2)
}

func TestReplayWhoseCopyFailsReachesTheTapAfterARestart(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner(), stats.tap("stats"))
	first := e.write(1, 2)[0]
	o := operator.Operator{DB: e.Pool, Mesh: e.NewMesh()}
	_, err := o.Skip(t.Context(), first, operator.Action{Reason: "a mistake"})
	e.must(err)
	stop := e.relay()
	e.awaitRows(`consumer = 'orders' and seq <= (select place from mesh.tap)`, 2)
	_, err = e.Pool.Exec(t.Context(), `
		create sequence refusals;
		create function refuse() returns trigger language plpgsql as $$ begin perform nextval('refusals'); raise 'not now'; end $$;
		create trigger refuse before insert on mesh.outbox for each row when (new.`+ofStats+` and new.payload = '1') execute function refuse()`)
	e.must(err)
	_, err = o.Replay(t.Context(), first, operator.Action{})
	e.must(err)
	e.awaitRows(`seq = 1 and (select last_value > 1 from refusals)`, 1)
	e.AwaitStatus(e.write(3, 3)[0], outbox.StatusDispatched) // other events go on
	stats.expect(t, 2, 3)
	stop()
	_, err = e.Pool.Exec(t.Context(), `drop trigger refuse on mesh.outbox`)
	e.must(err)
	e.relay()
	stats.expect(t, 2, 3, 1)
	e.AwaitStatus(first, outbox.StatusDispatched)
}

func TestReplaysBringATapNoEventFromBeforeItsStart(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(mesh.Handle(placed.For("orders"), func(context.Context, mesh.Delivery[int]) error { return mesh.Permanent(errors.New("no")) }))
	stop := e.relay()
	old := e.write(1, 1)[0]
	e.AwaitStatus(old, outbox.StatusFailed)
	stop()
	_, err := e.Pool.Exec(t.Context(), `update mesh.outbox set created_at = now() - interval '1 day', published_at = now() - interval '1 day'`)
	e.must(err)
	e.start(stats.tap("stats"))
	e.relay()
	e.awaitRows(`seq <= (select place from mesh.tap)`, 1)
	for range 2 {
		_, err = e.Pool.Exec(t.Context(), `update mesh.outbox set published_at = now()`) // as each sending may
		e.must(err)
		_, err = operator.Operator{DB: e.Pool, Mesh: e.NewMesh()}.Replay(t.Context(), old, operator.Action{})
		e.must(err)
		e.AwaitStatus(old, outbox.StatusFailed)
	}
	e.write(2, 2)
	stats.expect(t, 2)
}

func TestKeyOfAPurgedOriginalDoesNotStopItsNextCopy(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner(), stats.tap("stats"))
	e.relay()
	for n := 1; n <= 2; n++ {
		event := placed.For("orders").New("O-1", n)
		event.IdempotencyKey = "daily"
		id := e.Write(event)[0].Row.ID
		e.AwaitStatus(id, outbox.StatusDispatched)
		stats.expect(t, span(1, n)...)
		_, err := e.Pool.Exec(t.Context(), `delete from mesh.outbox where id = $1`, id)
		e.must(err)
	}
	if key := stats.deliveries()[1].IdempotencyKey; key != "daily" {
		t.Errorf("the second event has the key %q", key)
	}
}

func TestTapGetsAPayloadThatItsOriginalSharesWithTheLog(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	_, err := e.Pool.Exec(t.Context(), `update mesh.meta set keep_payloads = $1`, string(sharedpayload.Once))
	e.must(err)
	e.start(mesh.Handle(placed.Subscriber("orders", mesh.FromOldest), succeed))
	e.relay()
	event := placed.New("O-1", 1)
	event.Payload = append(bytes.Repeat([]byte(" "), 4000), '1')
	var published []outbox.Written
	e.must(pgx.BeginFunc(t.Context(), e.Pool, func(tx pgx.Tx) (err error) {
		published, err = outbox.New(nil).Publish(t.Context(), tx, event)
		return err
	}))
	e.awaitRows(`payload is null`, 1)
	e.start(stats.tap("stats"))
	stats.expect(t, 1)
	if d := stats.deliveries()[0]; d.PublishedID() != published[0].Row.ID || d.Position != 1 {
		t.Errorf("the tap got %+v, want published event %s", d.Event, published[0].Row.ID)
	}
}

func TestOriginalWhosePayloadIsGoneDoesNotStopATap(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner())
	stop := e.relay()
	gone := e.write(1, 2)[0]
	e.AwaitCount(outbox.StatusDispatched, 2)
	stop()
	_, err := e.Pool.Exec(t.Context(), `update mesh.outbox set shares_payload = true, payload = null, log_position = 1 where id = $1`, gone)
	e.must(err)
	e.start(stats.tap("stats"))
	e.relay()
	stats.expect(t, 2)
}

func TestPurgeWaitsUntilTheRelayHasReadTheTaps(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.Tuning.PurgeInterval = 50 * time.Millisecond
	e.start(owner())
	stop := e.relay()
	e.write(1, 2)
	e.AwaitCount(outbox.StatusDispatched, 2)
	stop()
	tap := stats.tap("stats")
	tap.Start.Since = time.Now().Add(-30 * 24 * time.Hour)
	e.start(tap)
	_, err := e.Pool.Exec(t.Context(), `update mesh.outbox set created_at = now() - interval '8 days', settled_at = now() - interval '8 days';
		create sequence refusals;
		create function refuse() returns trigger language plpgsql as $$ begin perform nextval('refusals'); raise 'not now'; end $$;
		create trigger refuse before insert on mesh.tap execute function refuse()`)
	e.must(err)
	e.relay()
	e.awaitRows(`seq = 1 and (select last_value > 5 from refusals)`, 1)
	_, err = e.Pool.Exec(t.Context(), `drop trigger refuse on mesh.tap`)
	e.must(err)
	stats.expect(t, 1, 2)
}

func TestLargestEventReachesATapAndItsDeadLetter(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	long := strings.Repeat("t", 64)
	tap := mesh.Tap(long, mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return errors.New(strings.Repeat("é", 1000))
	}))
	tap.MaxAttempts = 6
	tap.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	e.start(tap)
	e.relay()
	event := meshtest.Event("orders")
	event.ContentType = "text/plain"
	event.IdempotencyKey = strings.Repeat("k", 60)
	event.TraceID = "t"
	event.Headers = map[string]string{}
	for i := range 64 {
		event.Headers[fmt.Sprint("h", i)] = "v"
	}
	event.Payload = nil
	event.Payload = make([]byte, int(e.NC.MaxPayload())-event.NeededMaxPayload())
	e.Write(event)
	meshtest.Await(t, "the dead letter", func() bool {
		_, err := engine.Of(e.NewMesh()).DeadLetters.DeadLetter(t.Context(), 1)
		return err == nil
	})
	e.awaitRows(`status = 'failed' and retry_count = 6`, 1)
}

func TestPurgeKeepsRowsThatATapHasYetToCopy(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.Tuning.PurgeInterval = 50 * time.Millisecond
	e.start(owner(), stats.tap("stats"), mesh.Handle(placed.For("other"), succeed))
	_, err := e.Pool.Exec(t.Context(), `alter table mesh.outbox add constraint broken check (consumer <> 'stats-on-orders')`)
	e.must(err)
	stop := e.relay()
	e.write(1, 2)
	e.Write(placed.For("other").New("O-1", 0))
	e.AwaitCount(outbox.StatusDispatched, 3)
	stop()
	_, err = e.Pool.Exec(t.Context(), `update mesh.outbox set created_at = now() - interval '8 days', settled_at = now() - interval '8 days'`)
	e.must(err)
	e.relay()
	e.awaitRows(`consumer = 'other'`, 0)
	_, err = e.Pool.Exec(t.Context(), `alter table mesh.outbox drop constraint broken`)
	e.must(err)
	stats.expect(t, 1, 2)
}

func TestOrderedTapGetsNoOlderEventOfAnAddedTypeThatIsStillUnsent(t *testing.T) {
	t.Parallel()
	paid := mesh.Topic[int]{Type: "order.paid", AggregateType: "order"}
	e, stats := newEnv(t), new(log)
	e.start(owner())()
	stop := e.start(stats.tap("stats"))
	e.Relay(outbox.RelayConfig{MaxLag: 10, PollInterval: 100 * time.Millisecond})
	e.write(1, 20)
	stats.expect(t, span(1, 20)...)
	e.Write(paid.For("orders").New("O-1", 21))
	e.write(22, 22)
	want := append(span(1, 20), 22)
	stats.expect(t, want...)
	stop()

	e.start(stats.tap("stats"), mesh.Tap("stats", mesh.Handle(paid.For("orders"), stats.handle)))
	e.Write(paid.For("orders").New("O-1", 23))
	stats.expect(t, append(want, 23)...)
}

func TestRescanRepeatsNoEventWhoseCopyIsPurged(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	tap := stats.tap("stats")
	tap.Start.Since = time.Now().Add(-30 * 24 * time.Hour)
	e.start(owner(), tap)
	stop := e.relay()
	e.write(1, 3)
	e.AwaitCount(outbox.StatusDispatched, 6)
	e.awaitRows(`consumer = 'orders' and seq <= (select place from mesh.tap)`, 3)
	stop()
	_, err := e.Pool.Exec(t.Context(), `delete from mesh.outbox where `+ofStats+`; update mesh.outbox set published_at = now() - interval '8 days', payload = '0';
		update mesh.outbox set id = gen_random_uuid(); select setval(pg_get_serial_sequence('mesh.outbox', 'seq'), 1)`)
	e.must(err)
	// The first session sets the tap back, and cannot store another place.
	_, err = e.Pool.Exec(t.Context(), `
		create function keep() returns trigger language plpgsql as $$ begin return null; end $$;
		create trigger keep before update on mesh.tap for each row when (new.place > old.place) execute function keep()`)
	e.must(err)
	stop = e.relay()
	e.awaitRows(`(select place from mesh.tap) = 0`, 3)
	stop()
	_, err = e.Pool.Exec(t.Context(), `drop trigger keep on mesh.tap`)
	e.must(err)
	e.relay()
	e.write(4, 4)
	stats.expect(t, 1, 2, 3, 4)
}
