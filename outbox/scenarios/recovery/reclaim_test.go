//go:build full

package recovery

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A store is a NATS server in a process of its own whose folder a test may spoil.
type store struct {
	*natsd.Child
	dir string
	env *meshtest.Env
}

// newStore is a mesh whose parts create the streams when they are lost.
func newStore(t *testing.T) *store {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "store")
	s := &store{Child: natstest.Child(t, "-store", dir), dir: dir}
	nc, err := mesh.Connect(s.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	s.env = meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	s.env.Mesh.CreateStreams = true
	s.env.Mesh.Topology = meshtest.Topology
	return s
}

// spoil stops the server, changes its folder, and starts it again.
func (s *store) spoil(t *testing.T, change func() error) {
	t.Helper()
	s.Kill()
	if err := change(); err != nil {
		t.Fatal(err)
	}
	if err := s.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// claimTimeout is short. A relay that has it is replaced before handlers run: it would take a slow outcome for a lost one.
const claimTimeout = 5 * time.Second

func (s *store) wipe() error { return os.RemoveAll(s.dir) }

// failing fails as often as the event's type says and counts how often it ran.
type failing struct {
	fixture.Sink
	fails atomic.Int64
}

// A stream that was deleted and made again counts from one: what stands at a row's sequence is another event.
func TestStreamMadeAnewGetsEveryUnsettledEvent(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Mesh.CreateStreams = true
	env.Mesh.Topology = meshtest.Topology
	env.Relay(outbox.RelayConfig{})
	fixture.LeaveInStream(t, env, "orders", 20)
	js := fixture.RelayJetStream(t, env.NC)
	if err := js.DeleteStream("MESH_EVENTS"); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the stream to be made again", func() bool {
		_, err := js.StreamInfo("MESH_EVENTS")
		return err == nil
	})
	var s, other fixture.Sink
	env.Handle(s.On("orders"), other.On("bills"))
	env.Write(fixture.Events("bills", 30)...)
	env.AwaitCount(outbox.StatusDispatched, 50)
	if len(s.Twice())+len(other.Twice()) > 0 || s.Count() != 20 {
		t.Errorf("handled %d, twice %v %v", s.Count(), s.Twice(), other.Twice())
	}
}

// The whole store goes: streams, durables, records, outcomes. What the rows know is enough.
func TestWipedStoreLosesNoUnsettledEvent(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	st := newStore(t)
	env := st.env
	env.Relay(outbox.RelayConfig{})
	var done fixture.Sink
	env.Handle(done.On("done"))
	settled := env.Write(meshtest.Event("done"))[0].Row.ID
	env.AwaitStatus(settled, outbox.StatusDispatched)

	// One that has failed twice and waits for an hour, one that is given up, some that nobody has seen.
	var f failing
	f.fails.Store(2)
	waiting := mesh.Handle(mesh.RawRoute("retried", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		if f.fails.Add(-1) >= 0 {
			delay := time.Duration(f.fails.Load()-1) * -time.Hour // at once, then an hour
			return mesh.RetryAfter(delay, errors.New("not yet"))
		}
		return f.Handle(ctx, d)
	})
	gaveUp := mesh.Handle(mesh.RawRoute("refused", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("never"))
	})
	_, stop := env.Handle(waiting, gaveUp)
	parked := env.Write(meshtest.Event("retried"))[0].Row.ID
	dead := env.Write(meshtest.Event("refused"))[0].Row.ID
	meshtest.Await(t, "two failures", func() bool {
		row, _ := env.Row(parked)
		return row.RetryCount == 2 && row.NextRetryAt != nil
	})
	env.AwaitStatus(dead, outbox.StatusFailed)
	stop()
	fixture.LeaveInStream(t, env, "orders", 20)

	st.spoil(t, st.wipe)
	var orders fixture.Sink
	env.Handle(orders.On("orders"), f.Sink.On("retried"), gaveUp)
	meshtest.Await(t, "all orders to be dispatched", func() bool { return env.Count(outbox.StatusDispatched) == 21 })
	if len(orders.Twice()) > 0 || done.Count() != 1 || len(done.Twice()) > 0 {
		t.Errorf("orders twice %v, settled event handled again %v", orders.Twice(), done.Twice())
	}
	row, _ := env.Row(parked)
	if row.Status != outbox.StatusFailed || row.RetryCount != 2 || f.Has(parked) {
		t.Errorf("a retry came before its time: %+v", row)
	}
	exec(t, env, `update mesh.outbox set next_retry_at = now() where id = $1`, parked)
	row = env.AwaitStatus(parked, outbox.StatusDispatched)
	if row.RetryCount != 2 || row.Attempt != 3 {
		t.Errorf("the retry begins to count anew: %+v", row)
	}
	if row, _ := env.Row(dead); row.Status != outbox.StatusFailed || row.RetryCount != 1 || row.NextRetryAt != nil {
		t.Errorf("given up before: %+v; want it still exhausted with RetryCount 1", row)
	}
}

// A power cut takes what was not synced: the stream is the one of a while ago. Meanwhile others publish to it.
func TestLostEndOfTheStreamComesBackFromTheRows(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	st := newStore(t)
	env := st.env
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	fixture.LeaveInStream(t, env, "orders", 20)
	stopRelay()
	backup := filepath.Join(t.TempDir(), "backup")
	st.spoil(t, func() error { return os.CopyFS(backup, os.DirFS(st.dir)) })
	_, stopRelay = env.Relay(outbox.RelayConfig{})
	more := fixture.Events("orders", 60)[20:]
	env.Write(more...)
	env.AwaitCount(outbox.StatusDispatching, 60)
	stopRelay()
	st.spoil(t, func() error { return errors.Join(st.wipe(), os.CopyFS(st.dir, os.DirFS(backup))) })
	js := fixture.RelayJetStream(t, env.NC)
	foreign := meshtest.Event("bills")
	for range 30 { // in the place of events 21 to 50
		foreign.ID = ""
		foreign.Source = "other"
		foreign.ID = nats.NewInbox()[7:]
		msg := foreign.Message("mesh.events.bills.order.created", foreign.ID)
		meshtest.Await(t, "a foreign event to be stored", func() bool { _, err := js.PublishMsg(msg); return err == nil })
	}
	relay, _ := env.Relay(outbox.RelayConfig{})
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.AwaitCount(outbox.StatusDispatched, 60)
	// One that is noticed twice is counted twice, and stored once.
	if n := fixture.StreamCount(t, js, "mesh.events.orders.>") + fixture.StreamCount(t, js, "mesh.replay.orders.>"); len(s.Twice()) > 0 || relay.Stats().Republished < 40 || n != 60 {
		t.Errorf("republished %d of 40, %d messages, twice %v", relay.Stats().Republished, n, s.Twice())
	}
}

// What was answered for and has no outcome goes to its owner once more, a claim timeout later.
func TestAckedWithoutAnOutcomeIsDeliveredToItsOwnerAgain(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		relay, stopRelay := env.Relay(outbox.RelayConfig{ClaimTimeout: claimTimeout})
		fixture.LeaveInStream(t, env, "orders", 5)
		js := fixture.RelayJetStream(t, env.NC)
		sub, err := js.PullSubscribe("", "own_orders", nats.Bind("MESH_EVENTS", "own_orders"))
		if err != nil {
			t.Fatal(err)
		}
		msgs, err := sub.Fetch(5)
		if err != nil || len(msgs) != 5 {
			t.Fatalf("%d messages, %v", len(msgs), err)
		}
		for _, msg := range msgs {
			if err := msg.AckSync(); err != nil {
				t.Fatal(err)
			}
		}
		if err := sub.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "them to be published again", func() bool { return fixture.StreamCount(t, js, "mesh.replay.orders.>") >= 5 })
		stopRelay()
		env.Relay(outbox.RelayConfig{})
		var s fixture.Sink
		env.Handle(s.On("orders"))
		env.AwaitCount(outbox.StatusDispatched, 5)
		if len(s.Twice()) > 0 || relay.Stats().Republished < 5 {
			t.Errorf("twice %v, %+v; want no event handled twice, and at least 5 republished", s.Twice(), relay.Stats())
		}
		if n := fixture.StreamCount(t, js, "mesh.replay.orders.>"); n != 5 {
			t.Errorf("%d messages for the owner alone", n)
		}
	})
}

// A failure that is told late, of a message that is lost already, does not keep its event from coming again.
func TestLateFailureOfALostMessageDoesNotStopItsRepublication(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	relay, stopRelay := env.Relay(outbox.RelayConfig{})
	fixture.LeaveInStream(t, env, "orders", 1)
	stopRelay()
	js := fixture.RelayJetStream(t, env.NC)
	if err := js.DeleteConsumer("MESH_EVENTS", "own_orders"); err != nil { // so that the row can only wait
		t.Fatal(err)
	}
	if err := js.PurgeStream("MESH_EVENTS"); err != nil {
		t.Fatal(err)
	}
	relay, _ = env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the loss to be noticed", func() bool { return relay.Stats().Republished > 0 })
	id := scan[string](t, env, `select id::text from mesh.outbox`)
	fixture.Settle(t, env, "one", wire.Outcome{EventID: id, Attempt: 1, Code: "handler_error", Message: "down", RetryCount: 1, RetryIn: time.Millisecond, StreamSeq: 1})
	env.AwaitStatus(id, outbox.StatusFailed)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	row := env.AwaitStatus(id, outbox.StatusDispatched)
	if row.RetryCount != 1 || row.Attempt != 2 || row.StreamSeq == 1 {
		t.Errorf("row %+v; want RetryCount 1, attempt 2, and a republished message", row)
	}
}

// A handler may store a failure after NATS has lost its store. The row must still be published before its followers.
func TestFailureFromAnEarlierStreamLeavesAPendingRowInOrder(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	relay, _ := env.Relay(outbox.RelayConfig{})
	head := meshtest.Event("orders")
	follower := meshtest.Event("orders")
	follower.AggregateID = head.AggregateID
	written := env.Write(head, follower)
	meshtest.Await(t, "the relay to be active", func() bool { return relay.Stats().Active })
	fixture.Settle(t, env, "one", wire.Outcome{
		EventID: written[0].Row.ID, Attempt: 1, Code: "handler_error", Message: "down", RetryCount: 1, RetryIn: time.Millisecond,
		StreamSeq: 7, PublishedAt: time.Now().Add(-time.Hour),
	})
	meshtest.Await(t, "the outcome to be read", func() bool { return relay.Stats().Ignored+relay.Stats().Settled > 0 })
	handled := make(chan string, 8)
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		handled <- d.ID
		return nil
	})
	env.Handle(sub)
	env.AwaitStatus(written[1].Row.ID, outbox.StatusDispatched)
	if got, want := <-handled, written[0].Row.ID; got != want {
		t.Errorf("event %s was handled first, want %s", got, want)
	}
}

// A retry whose message is gone comes back from its row; its count goes on.
func TestOverdueRetryIsDeliveredAgain(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		_, stopRelay := env.Relay(outbox.RelayConfig{ClaimTimeout: claimTimeout})
		sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return errors.New("down") })
		sub.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
		_, stop := env.Handle(sub)
		id := env.Write(meshtest.Event("orders"))[0].Row.ID
		row := env.AwaitStatus(id, outbox.StatusFailed)
		stop()
		js := fixture.RelayJetStream(t, env.NC)
		// Somebody removes the message, the record says that its time has come.
		if err := js.DeleteMsg("MESH_EVENTS", uint64(row.StreamSeq)); err != nil {
			t.Fatal(err)
		}
		if err := js.PurgeStream("KV_mesh-failures"); err != nil {
			t.Fatal(err)
		}
		exec(t, env, `update mesh.outbox set next_retry_at = now() where id = $1`, id)
		meshtest.Await(t, "it to be published again", func() bool { return fixture.StreamCount(t, js, ">") > 0 })
		stopRelay()
		env.Relay(outbox.RelayConfig{})
		var s fixture.Sink
		env.Handle(s.On("orders"))
		row = env.AwaitStatus(id, outbox.StatusDispatched)
		if row.RetryCount != 1 || row.Attempt != 2 || len(s.Twice()) > 0 {
			t.Errorf("row %+v, twice %v; want RetryCount 1, attempt 2, and no event handled twice", row, s.Twice())
		}
	})
}

// Marked rows are tracked only by a later sweep, which the other tests hasten. This one has no sweeps.
func TestUntrackedRowsComeBackToo(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Tuning.TrackInterval = time.Hour
	purge := func() {
		if err := fixture.RelayJetStream(t, env.NC).PurgeStream("MESH_EVENTS"); err != nil {
			t.Fatal(err)
		}
	}
	relay, stop := env.Relay(outbox.RelayConfig{})
	fixture.LeaveInStream(t, env, "orders", 20)
	purge()
	meshtest.Await(t, "the relay to publish its own rows again", func() bool { return relay.Stats().Republished >= 20 })
	stop()

	exec(t, env, `update mesh.outbox set tracked_status = null; update mesh.meta set relay_low = 0`) // as a killed relay leaves them
	purge()
	relay, _ = env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the next relay to publish them again", func() bool { return relay.Stats().Republished >= 20 })
}
