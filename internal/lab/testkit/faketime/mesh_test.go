//go:build full

package faketime_test

import (
	"context"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// count handles a consumer's events once, and counts the handler's calls.
func count(env *meshtest.Env, consumer string) *atomic.Int64 {
	calls := new(atomic.Int64)
	env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.Route[map[string]int]{Consumer: consumer, Type: "order.created"}, func(context.Context, pgx.Tx, mesh.Delivery[map[string]int]) error {
		calls.Add(1)
		return nil
	}))
	return calls
}

func TestScheduledEventIsHandledAtItsTime(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Relay(outbox.RelayConfig{})
		calls := count(env, "orders")
		event := meshtest.Event("orders")
		event.NotBefore = time.Now().Add(time.Minute)
		env.Write(event)

		time.Sleep(time.Minute - time.Millisecond)
		if calls.Load() != 0 {
			t.Fatal("the event was handled early")
		}
		time.Sleep(2 * time.Second)
		if calls.Load() != 1 {
			t.Fatalf("the event was handled %d times, want once", calls.Load())
		}
	})
}

// wire lets a test cut a client's connection to NATS.
type wire struct {
	server *faketime.Server
	conn   atomic.Value
}

func (w *wire) InProcessConn() (net.Conn, error) {
	conn, err := w.server.InProcessConn()
	if err == nil {
		w.conn.Store(conn)
	}
	return conn, err
}

func TestTwoOutboxesWorkAfterACutAndARestartOfNATS(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		server := faketime.NATS(t, natsd.Config{})
		w := &wire{server: server}
		envs := map[string]*meshtest.Env{
			"orders":  meshtest.On(t, faketime.Pool(t), server.Conn(nats.InProcessServer(w))),
			"billing": meshtest.On(t, faketime.Pool(t), server.Conn()),
		}
		for consumer, env := range envs {
			env.Relay(outbox.RelayConfig{})
			count(env, consumer)
		}
		for i, fault := range []func(){
			func() {},
			func() { _ = w.conn.Load().(net.Conn).Close() },
			func() { server.Stop(); time.Sleep(20 * time.Second); server.Start() },
		} {
			fault()
			for consumer, env := range envs {
				env.Write(meshtest.Event(consumer))
				env.AwaitCount(outbox.StatusDispatched, i+1)
			}
		}
		if cut, other := envs["orders"].NC.Stats().Reconnects, envs["billing"].NC.Stats().Reconnects; cut != 2 || other != 1 {
			t.Errorf("the clients reconnected %d and %d times, want 2 and 1", cut, other)
		}
	})
}

func TestRestartKeepsStreamsUnlessTheStoreIsRemoved(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		store := t.TempDir()
		server := faketime.NATS(t, natsd.Config{StoreDir: store})
		js, err := server.Conn().JetStream()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.AddStream(&nats.StreamConfig{Name: "S"}); err != nil {
			t.Fatal(err)
		}
		for _, want := range []error{nil, nats.ErrStreamNotFound} {
			server.Stop()
			if want != nil {
				_ = os.RemoveAll(store)
			}
			server.Start()
			time.Sleep(5 * time.Second) // the client reconnects
			if _, err := js.StreamInfo("S"); err != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}
