//go:build full

package delivery

import (
	"context"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// fill leaves no room in the events stream, also when messages are trimmed from it; the returned
// function gives it back.
func fill(t *testing.T, env *meshtest.Env) (empty func()) {
	t.Helper()
	before := fixture.EventsInfo(t, env.NC).Config.MaxBytes
	limitEvents(t, env.NC, 1)
	return func() { limitEvents(t, env.NC, before) }
}

// limitEvents changes the room in the events stream.
func limitEvents(t *testing.T, nc *nats.Conn, maxBytes int64) {
	t.Helper()
	cfg := fixture.EventsInfo(t, nc).Config
	cfg.MaxBytes = maxBytes
	js := fixture.PatientJetStream(t, nc)
	if _, err := js.UpdateStream(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
}

// on is a mesh on a server of the given configuration.
func on(t *testing.T, config string, topology mesh.Topology) *meshtest.Env {
	t.Helper()
	nc, err := natstest.Run(t, natsd.Config{ConfigText: []byte(config)}).Conn()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	env.NC = nc
	m, err := mesh.New(nc, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(m).Topology.ApplyTopology(t.Context(), topology); err != nil {
		t.Fatal(err)
	}
	return env
}

const server = "jetstream { max_memory_store: 64MB, max_file_store: 4GB }\n"

// What the server refuses for the event's own sake costs an attempt each time; a stream that is full costs none.
func TestRefusedEventFailsAfterItsAttempts(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	var s fixture.Sink
	m, _ := env.Handle(s.On("orders"))
	relay, _ := env.Relay(outbox.RelayConfig{MaxAttempts: 3, Grace: fixture.LongGrace})
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	empty := fill(t, env)
	waited := env.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "more refusals than attempts", func() bool { return relay.Stats().Retried > 3 })
	empty()
	env.AwaitStatus(waited, outbox.StatusDispatched)

	stream, err := m.JetStream().Stream(t.Context(), m.Names.EventsStream())
	if err != nil {
		t.Fatal(err)
	}
	cfg := stream.CachedInfo().Config
	cfg.MaxMsgSize = 10_000
	if _, err := m.JetStream().UpdateStream(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	before := relay.Stats().Retried
	large := meshtest.Event("orders")
	large.Payload = []byte(`"` + strings.Repeat("a", 20_000) + `"`)
	written := env.Write(large, meshtest.Event("orders"))
	if row := env.AwaitStatus(written[0].Row.ID, outbox.StatusFailed); row.ErrorCode != mesh.CodeUnpublished || !strings.Contains(row.ErrorMessage, "maximum") {
		t.Errorf("row %+v; want error code unpublishable and a message that names the maximum", row)
	}
	env.AwaitStatus(written[1].Row.ID, outbox.StatusDispatched)
	got := promtest.Await(t, relay.Collector(), map[string]float64{fixture.Metric("parked_total"): 1}) // counted after the row's change
	if now := relay.Stats(); now.Parked != 1 || now.Retried != before+2 {
		t.Errorf("%+v, %d were repeated before; want 1 parked and 2 more repeats", now, before)
	}
	if failed := got[fixture.Metric("publish_errors_total")]; failed < float64(before)+3 {
		t.Errorf("%v publishes failed, %d were repeated before", failed, before)
	}
}

func TestOverloadedServerParksNoEvent(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := on(t, strings.Replace(server, "}", ", max_buffered_msgs: 50 }", 1), mesh.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 1 << 20, MaxLedger: 5 << 20})
	fixture.Own(t, env, "orders")
	relay, _ := env.Relay(outbox.RelayConfig{})
	written := 0
	for rounds := 0; rounds == 0 || relay.Stats().Retried == 0 && rounds < 20; rounds++ { // until the relay is faster than the server
		fixture.InsertBulk(t, env, "orders", 100, 3000)
		written += 3000
		meshtest.Await(t, "everything to be published", func() bool { return env.Count(outbox.StatusPending) == 0 })
	}
	stats := relay.Stats()
	if n := env.Count(outbox.StatusDispatching); n != written || stats.Parked > 0 || stats.Retried == 0 {
		t.Errorf("%d published, %+v; want all published, none parked, some repeated", n, stats)
	}
}

func TestAccountAtItsLimitParksNoEvent(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := on(t, server+`accounts { A { jetstream: { max_file: 80MB, max_mem: 0 }, users: [ {user: a, password: a} ] } }
		no_auth_user: a`, mesh.Topology{MaxBytes: 20 << 20, MaxDeadBytes: 1 << 20, MaxLedger: 5 << 20})
	var s fixture.Sink
	env.Handle(s.On("orders"))
	relay, _ := env.Relay(outbox.RelayConfig{})
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	js := fixture.RelayJetStream(t, env.NC)
	if _, err := js.AddStream(&nats.StreamConfig{Name: "OTHER", Subjects: []string{"other"}}); err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{500_000, 5000, 100} {
		for {
			if _, err := js.Publish("other", make([]byte, size)); err != nil {
				break
			}
		}
	}
	env.Write(fixture.Events("orders", 20)...)
	meshtest.Await(t, "the publishes to be refused", func() bool { return relay.Stats().Retried >= 60 })
	if parked, failed := relay.Stats().Parked, env.Count(outbox.StatusFailed); parked+int64(failed) > 0 {
		t.Errorf("%d parked, %d failed", parked, failed)
	}
	if err := js.DeleteStream("OTHER"); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, 21)
	if s.Count() != 21 || len(s.Twice()) > 0 {
		t.Errorf("handled %d, twice %v", s.Count(), s.Twice())
	}
}

// A publish is repeated as soon as its pause is over, however long the relay may poll.
func TestFullStreamParksNoEventAndIsNoticedToHaveRoom(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	relay := fixture.StartSleepingRelay(t, env)
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	empty := fill(t, env)
	env.Write(fixture.Events("orders", 20)...)
	meshtest.Await(t, "the publishes to be refused", func() bool { return relay.Stats().Retried >= 60 })
	if parked, failed := relay.Stats().Parked, env.Count(outbox.StatusFailed); parked+int64(failed) > 0 {
		t.Errorf("%d parked, %d failed", parked, failed)
	}
	empty()
	env.AwaitCount(outbox.StatusDispatched, 21)
	if s.Count() != 21 || len(s.Twice()) > 0 {
		t.Errorf("handled %d, twice %v", s.Count(), s.Twice())
	}
}

func TestEventThatIsSettledUnackedIsNotPublishedAgain(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	relay, _ := env.Relay(outbox.RelayConfig{Grace: fixture.LongGrace})
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	empty := fill(t, env)
	// As if the ack had been lost, and the outcome not.
	row := env.Write(meshtest.Event("orders"))[0].Row
	id := row.ID
	meshtest.Await(t, "the publish to be refused", func() bool { return relay.Stats().Retried > 0 })
	fixture.Settle(t, env, "x", wire.Outcome{EventID: id, Attempt: 1})
	env.AwaitStatus(id, outbox.StatusDispatched)
	fixture.Settle(t, env, "x", wire.Outcome{EventID: id, Attempt: 1}) // after which the first has been dealt with
	meshtest.Await(t, "the outcome to be ignored", func() bool { return relay.Stats().Ignored > 0 })
	// A repetition that began before the outcome may still be on its way. The sweep passes the row when the relay has dropped it.
	meshtest.Await(t, "the relay to drop the event", func() bool { return scan[bool](t, env, `select relay_low > $1 from mesh.meta`, row.Seq) })
	empty()
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	meshtest.Await(t, "the ack, which its outcome may overtake", func() bool { return relay.Stats().Published >= 2 })
	if s.Has(id) || relay.Stats().Published != 2 {
		t.Errorf("published again: %+v; want 2 publishes and no delivery of the event", relay.Stats())
	}
}

//test:slow
func TestStopDoesNotWaitForNATSThatHangs(t *testing.T) {
	t.Parallel()
	env, server := fixture.OnChild(t)
	fixture.Own(t, env, "orders")
	_, stop := env.Relay(outbox.RelayConfig{})
	events := meshtest.SeparateEvents("orders", 1000)
	for i := range events {
		events[i].Payload = []byte(`"` + strings.Repeat("x", 1000) + `"`)
	}
	env.Write(events...)
	env.AwaitCount(outbox.StatusDispatching, 1000)
	stop()
	for tries := 1; ; tries++ {
		exec(t, env, `update mesh.outbox set status = 'pending', tracked_status = null`)
		exec(t, env, `update mesh.meta set relay_low = 0`)
		relay, stop := env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "duplicates", func() bool { return relay.Stats().Duplicates > 0 })
		if err := server.Pause(); err != nil {
			t.Fatal(err)
		}
		stopped := make(chan struct{})
		go func() { stop(); close(stopped) }()
		meshtest.Await(t, "the relay to end while NATS hangs", func() bool {
			select {
			case <-stopped:
				return true
			default:
				return false
			}
		})
		left := env.Count(outbox.StatusPending)
		if err := server.Resume(); err != nil {
			t.Fatal(err)
		}
		if left > 0 {
			break
		}
		if tries == 20 {
			t.Fatal("everything had been verified before NATS hung, each time")
		}
	}
	env.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusDispatching, 1000)
}

// acked counts a relay's publishes. One that was acked too late is repeated, and is a duplicate then.
func acked(relay *outbox.Relay) int64 {
	s := relay.Stats()
	return s.Published + s.Duplicates
}

//test:race
func TestCleanStopLeavesNothingUnmarked(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	t.Run("under outcomes", func(t *testing.T) {
		t.Parallel()
		env := meshtest.New(t)
		sub := (&fixture.Sink{}).On("orders")
		sub.Concurrency = 64
		env.Handle(sub)
		relay, stop := env.Relay(outbox.RelayConfig{})
		fixture.InsertBulk(t, env, "orders", 10, 30_000)
		meshtest.Await(t, "outcomes", func() bool { return relay.Stats().Settled > 1000 })
		stop()
		// Each acked publish is marked. A stalled server adds rows whose ack came too late: the relay may have learned of
		// them from an outcome or a duplicate.
		marked, s := 30_000-int64(env.Count(outbox.StatusPending)), relay.Stats()
		if stored := int64(fixture.EventsInfo(t, env.NC).State.LastSeq); marked < s.Published || marked > stored {
			t.Errorf("%d marked, %d stored, %+v; want published <= marked <= stored", marked, stored, s)
		}
	})
	t.Run("with a row that somebody locks", func(t *testing.T) {
		t.Parallel()
		env := meshtest.New(t)
		fixture.Own(t, env, "orders")
		stranger := fixture.LockRow(t, env, env.Write(fixture.Events("orders", 300)...)[0].Row.ID)
		relay, stop := env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the publishes", func() bool { return acked(relay) >= 300 })
		stop()
		fixture.Rollback(t, stranger)
		if n := env.Count(outbox.StatusDispatching); n != 299 {
			t.Errorf("%d of the 299 others are marked", n)
		}
	})
}

// A backlog that never ends starves neither a row that commits late nor a consumer that comes back.
//
//test:race
func TestBacklogStarvesNobody(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	fixture.Own(t, env, "backlog")
	var late, back fixture.Sink
	env.Handle(late.On("late"))
	relay, _ := env.Relay(outbox.RelayConfig{BatchSize: 100})
	env.AwaitStatus(env.Write(meshtest.Event("late"))[0].Row.ID, outbox.StatusDispatched)
	waiting := env.Write(fixture.Events("back", 10)...)
	slow := fixture.Begin(t, env.Pool)
	lateRow, err := outbox.New(nil).Write(t.Context(), slow, fixture.Apart("late"))
	if err != nil {
		t.Fatal(err)
	}
	written := 0
	ahead := func() { // of the relay, always
		for int64(written)-relay.Stats().Published < 10_000 {
			fixture.InsertBulk(t, env, "backlog", 2, 5000)
			written += 5000
		}
	}
	ahead()
	meshtest.Await(t, "the backlog to be read", func() bool { return relay.Stats().Published > 1000 })
	if err := slow.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.Handle(back.On("back"))
	meshtest.Await(t, "the others to be served", func() bool {
		ahead()
		return late.Has(lateRow[0].Row.ID) && back.Count() == len(waiting)
	})
}

// Nothing of a session that could not be opened stays: see TestMain.
func TestSessionThatCannotBeOpenedLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	// Nobody answers who is asked for the durables.
	env := on(t, server+`accounts { A { jetstream: enabled, mappings: { "$JS.API.CONSUMER.LIST.>": "nowhere.>" }, users: [ {user: a, password: a} ] } }
		no_auth_user: a`, mesh.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 1 << 20, MaxLedger: 5 << 20})
	var again atomic.Int32
	env.Log = zerolog.New(nil).Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, msg string) {
		if msg == "relay restarting" {
			again.Add(1)
		}
	}))
	relay, _ := env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "a session to fail", func() bool { return again.Load() > 1 })
	if relay.Stats().Active {
		t.Error("the relay works")
	}
}

// watchHeap returns by how much the live heap grew at most, until it is called.
func watchHeap() (growth func() int) {
	live := func() int {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	began := live()
	var peak int
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			peak = max(peak, live())
			time.Sleep(50 * time.Millisecond)
		}
	})
	return func() int {
		cancel()
		wg.Wait()
		return peak - began
	}
}

// mostGrowth is more than a portion and what is in flight, and less than all rows of a test.
const mostGrowth = 60 << 20

// Not parallel to others: the heap is everyone's.
func TestLateBulkTransactionIsReadInPortions(t *testing.T) {
	meshtest.Jobs(t)
	env, _ := fixture.OnChild(t)
	limitEvents(t, env.NC, 1<<30) // a quarter of it holds them all
	fixture.Own(t, env, "orders")
	relay, _ := env.Relay(outbox.RelayConfig{MaxInFlight: 8})
	late := fixture.Begin(t, env.Pool)
	if _, err := late.Exec(t.Context(), fixture.BulkRows, "orders", 1_000_000, 80); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(env.Write(fixture.Apart("orders"))[0].Row.ID, outbox.StatusDispatching)
	growth := watchHeap()
	if err := late.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the late rows to be published", func() bool { return acked(relay) >= 81 })
	if n := growth(); n > mostGrowth {
		t.Errorf("the heap grew by %d MB", n>>20)
	}
}

func TestWaitingRowsAreReadInPortionsWhileTheStreamIsFull(t *testing.T) {
	env, _ := fixture.OnChild(t)
	limitEvents(t, env.NC, 1<<30) // a quarter of it holds them all
	fixture.Own(t, env, "orders")
	relay, _ := env.Relay(outbox.RelayConfig{MaxInFlight: 8})
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatching)
	fixture.InsertBulk(t, env, "back", 1_000_000, 80)
	meshtest.Await(t, "the rows to be set aside", func() bool {
		return scan[int](t, env, `select count(*) from mesh.outbox where tracked_status = 'pending'`) == 80
	})
	empty := fill(t, env)
	growth := watchHeap()
	fixture.Own(t, env, "back")
	meshtest.Await(t, "the publishes to be refused", func() bool { return relay.Stats().Retried > 4 })
	if n := growth(); n > mostGrowth {
		t.Errorf("the heap grew by %d MB", n>>20)
	}
	empty()
	env.Handle(new(fixture.Sink).On("back"))
	env.AwaitCount(outbox.StatusDispatched, 80)
}
