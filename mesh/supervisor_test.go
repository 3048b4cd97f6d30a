//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

// Deleted again and again while events come, the durable is made again; nothing is lost, and what was
// answered before a checkpoint does not run again.
//
//test:race
func TestDurableThatIsDeletedUnderLoadLosesNothing(t *testing.T) {
	t.Parallel()
	e := start(t)
	h, fn := script()
	e.handleOn(e.mesh(often), orders(fn))
	await(t, "the durables", func() bool { return e.durable("orders") != nil })
	first := e.event("orders")
	seq := e.publish(first)
	e.awaitCheckpoint("own_orders", seq)
	var events []mesh.Event
	for range 3 {
		events = append(events, e.publishMany(20, "orders")...)
		made := e.durable("orders").Created
		e.deleteDurable("own_orders")
		events = append(events, e.publishMany(20, "orders")...)
		await(t, "the durables", func() bool {
			c := e.durable("orders")
			return c != nil && c.Created.After(made)
		})
	}
	for _, ev := range events {
		await(t, "event "+ev.ID, func() bool { return len(h.of(ev.ID)) > 0 })
	}
	if n := len(h.of(first.ID)); n != 1 {
		t.Errorf("%d calls for the event before the first checkpoint, want 1", n)
	}
}

// A stream that is deleted is waited for; the one that takes its place is read from its start.
func TestSubscriptionWaitsForItsStream(t *testing.T) {
	bubble(t, func(t *testing.T, e *env) {
		h, fn := script()
		p := e.handleOn(e.mesh(often), orders(fn))
		e.publishMany(5, "orders")
		e.awaitCheckpoint("own_orders", 5)
		for _, stream := range []string{e.EventsStream(), e.OutcomesStream(), "KV_" + e.FailuresBucket(), "KV_" + e.FloorsBucket()} {
			if err := e.js.DeleteStream(t.Context(), stream); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(3 * soon) // several looks at what is not there
		select {
		case <-p.done:
			t.Fatal("Run has ended")
		default:
		}
		if err := engine.Of(e.mesh(mesh.Config{})).Topology.ApplyTopology(t.Context(), small); err != nil {
			t.Fatal(err)
		}
		events := e.publishMany(3, "orders") // of numbers below the old checkpoint
		for _, ev := range events {
			await(t, "event "+ev.ID, func() bool { return len(h.of(ev.ID)) > 0 })
		}
	})
}

// A power cut takes the stream's latest messages, while the durable and its checkpoint were flushed:
// what is stored under the same numbers afterwards is delivered.
func TestPowerCutThatTakesTheStreamsEndLeavesNoDeafDurable(t *testing.T) {
	t.Parallel()
	store := t.TempDir() + "/nats"
	e, server := onChild(t, "-store", store)
	h, fn := script()
	// A server that crashes has forgotten the latest acks too: they are asked for again, quickly.
	e.handleOn(e.mesh(often), with(orders(fn), func(s *mesh.Subscription) { s.AckWait = ackWait }))
	e.publishMany(5, "orders")
	e.awaitCheckpoint("own_orders", 5)
	messages, err := filepath.Glob(store + "/jetstream/*/streams/" + e.EventsStream() + "/msgs")
	if err != nil || len(messages) != 1 {
		t.Fatalf("the stream's folder: %v %v", messages, err)
	}
	back := func() {
		t.Helper()
		if err := server.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		await(t, "the test's own connection", e.js.Conn().IsConnected)
	}
	server.Kill()
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(messages[0])); err != nil {
		t.Fatal(err)
	}
	back()
	e.publishMany(20, "orders")
	e.awaitCheckpoint("own_orders", 25)
	server.Kill()
	if err := errors.Join(os.RemoveAll(messages[0]), os.CopyFS(messages[0], os.DirFS(copied))); err != nil {
		t.Fatal(err)
	}
	back()
	for range 2 { // of numbers below the old floor, and beyond it
		for _, ev := range e.publishMany(15, "orders") {
			await(t, "event "+ev.ID, func() bool { return len(h.of(ev.ID)) > 0 })
		}
	}
	await(t, "the checkpoint to follow", func() bool { f := e.checkpoint("own_orders"); return f.Seq == 35 })
}

// What the checkpoint tells of a durable that is in use is noticed without a restart.
func TestDurableOutOfPlaceIsNoticedWhileRunning(t *testing.T) {
	t.Parallel()
	e := start(t)
	h, fn := script()
	e.handleOn(e.mesh(often), orders(fn))
	events := e.publishMany(3, "orders")
	e.awaitCheckpoint("own_orders", 3)
	made := e.durable("orders").Created
	f := e.checkpoint("own_orders")
	f.At = f.At.Add(-time.Hour) // message 3 is newer than what was answered: it must be another
	e.putCheckpoint("own_orders", f)
	await(t, "another durable", func() bool { c := e.durable("orders"); return c != nil && c.Created.After(made) })
	for _, ev := range events {
		await(t, "event "+ev.ID+" once more", func() bool { return len(h.of(ev.ID)) == 2 })
	}
}

// closeForGood has the server close a connection in a way that the client does not recover from.
func closeForGood(nc *nats.Conn) error {
	return nc.Publish(strings.Repeat("x", 5000), nil)
}

func TestRunEndsWhenItsConnectionIsClosedForGood(t *testing.T) {
	t.Parallel()
	e := start(t)
	g := newGate()
	for name, c := range map[string]struct{ busy, byServer bool }{
		"idle": {false, false}, "idle, by the server": {false, true}, "busy, by the server": {true, true},
	} {
		consumer := "idle"
		if c.busy {
			consumer = "busy"
		}
		m := e.mesh(mesh.Config{})
		m.Handle(with(unordered(mesh.Handle(mesh.RawRoute(consumer, ordered), g.handle)), func(s *mesh.Subscription) { s.Concurrency = 1 }))
		ended := make(chan error, 1)
		go func() { ended <- engine.Of(m).Run(context.Background()) }()
		await(t, "the durable", func() bool { return e.durable(consumer) != nil })
		if c.busy {
			e.publishMany(5, consumer)
			receive(t, "the handler", g.started)
		}
		if c.byServer {
			if err := closeForGood(m.Conn()); err != nil {
				t.Fatal(err)
			}
			await(t, "the connection to be closed", m.Conn().IsClosed)
		} else {
			m.Conn().Close()
		}
		if c.busy {
			close(g.open) // what it comes to cannot be told any more
		}
		if err := receive(t, name, ended); !errors.Is(err, nats.ErrConnectionClosed) {
			t.Errorf("%s: got %v, want ErrConnectionClosed", name, err)
		}
	}
}

//test:race
func TestClosedConnectionIsMadeAgainAndDeliveryGoesOn(t *testing.T) {
	t.Parallel()
	e := start(t)
	h, fn := script()
	var made atomic.Int64
	var now atomic.Pointer[nats.Conn]
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		ended <- engine.KeepConnected(ctx,
			func() (*nats.Conn, error) {
				if made.Add(1) == 2 {
					return nil, errors.New("not yet")
				}
				return e.connect()
			},
			func(ctx context.Context, nc *nats.Conn) error {
				m, err := mesh.New(nc, mesh.Config{Logger: testLog})
				if err != nil {
					return err
				}
				m.Handle(unordered(orders(fn)))
				now.Store(nc)
				return engine.Of(m).Run(ctx)
			})
	}()
	for life := range 3 {
		ev := e.event("orders")
		e.publish(ev)
		await(t, fmt.Sprintf("the event of life %d", life), func() bool { return len(h.of(ev.ID)) > 0 })
		if life == 2 {
			break
		}
		nc := now.Load()
		if err := closeForGood(nc); err != nil {
			t.Fatal(err)
		}
		await(t, "the connection to be closed", nc.IsClosed)
	}
	cancel()
	if err := receive(t, "the end", ended); err != nil || made.Load() != 4 || !now.Load().IsClosed() {
		t.Errorf("%v after %d connections", err, made.Load())
	}

	if err := engine.KeepConnected(t.Context(), func() (*nats.Conn, error) { return nil, errBoom }, nil); !errors.Is(err, errBoom) {
		t.Errorf("the first connection fails: %v", err)
	}
	var nc *nats.Conn
	err := engine.KeepConnected(t.Context(), func() (_ *nats.Conn, err error) { nc, err = e.connect(); return nc, err },
		func(context.Context, *nats.Conn) error { return errBoom })
	if !errors.Is(err, errBoom) || !nc.IsClosed() {
		t.Errorf("run fails: %v, connection closed: %v", err, nc.IsClosed())
	}
}

// Credentials that are refused for a while, as expired ones are, do not close the connection.
func TestConnectionOutlivesCredentialsThatAreRefused(t *testing.T) {
	t.Parallel()
	users := func(password string) natsd.Config {
		return natsd.Config{StoreDir: t.TempDir(), ConfigText: []byte(`authorization { users: [{user: u, password: ` + password + `}] }`)}
	}
	port := freeport.Take() // three servers have it, one after the other
	first, err := natsd.Start(withPort(users("p"), port))
	if err != nil {
		t.Fatal(err)
	}
	var refused atomic.Int64
	nc, err := mesh.Connect(first.URL(), userInfo("u"), nats.ReconnectWait(time.Millisecond), nats.ReconnectJitter(0, 0),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			if errors.Is(err, nats.ErrAuthorization) {
				refused.Add(1)
			}
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if err := first.Stop(); err != nil {
		t.Fatal(err)
	}
	other, err := natsd.Start(withPort(users("other"), port))
	if err != nil {
		t.Fatal(err)
	}
	await(t, "the credentials to be refused three times", func() bool { return refused.Load() >= 3 || nc.IsClosed() })
	if err := other.Stop(); err != nil {
		t.Fatal(err)
	}
	natstest.Run(t, withPort(users("p"), port))
	await(t, "the connection", func() bool { return nc.IsConnected() || nc.IsClosed() })
	if nc.IsClosed() {
		t.Errorf("closed: %v", nc.LastError())
	}
}

func withPort(cfg natsd.Config, port int) natsd.Config {
	cfg.Port = port
	return cfg
}

// A handler outlives the stream that its message came from. Its ack is not taken for one of the message that has got the
// number in the new stream.
func TestAnswerToALostStreamsMessageAnswersNoOther(t *testing.T) {
	t.Parallel()
	e := start(t)
	old, fresh := e.eventOf("old"), e.eventOf("fresh")
	open := map[string]chan struct{}{"old": make(chan struct{}), "fresh": make(chan struct{})}
	started := make(chan string, 10)
	e.handle(orders(func(_ context.Context, d mesh.Delivery[[]byte]) error {
		started <- d.AggregateID
		<-open[d.AggregateID]
		return nil
	}))
	await(t, "the durable", func() bool { return e.durable("orders") != nil })
	seq := e.publish(old)
	receive(t, "the old event", started)
	if err := e.js.DeleteStream(t.Context(), e.EventsStream()); err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(e.mesh(mesh.Config{})).Topology.ApplyTopology(t.Context(), small); err != nil {
		t.Fatal(err)
	}
	if again := e.publish(fresh); again != seq {
		t.Fatalf("message %d, not %d", again, seq)
	}
	receive(t, "the fresh event", started)
	close(open["old"])
	e.awaitOutcome(old.ID, 1)
	other := e.publish(e.eventOf("old")) // settled by the same process, afterwards
	await(t, "a later message to be answered", func() bool { return e.durable("orders").NumAckPending == 1 && len(e.allOutcomes()) == 2 })
	if c := e.durable("orders"); c.AckFloor.Stream != seq-1 {
		t.Errorf("floor %d, although message %d is being handled", c.AckFloor.Stream, seq)
	}
	close(open["fresh"])
	e.awaitSettled("orders", other)
}
