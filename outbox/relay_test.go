package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// sink is a handler that keeps what it was given.
type sink struct {
	mu  sync.Mutex
	got map[string]int // deliveries by event id
}

func (s *sink) handle(_ context.Context, d mesh.Delivery[[]byte]) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.got == nil {
		s.got = map[string]int{}
	}
	s.got[d.ID]++
	return nil
}

func (s *sink) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.got)
}

func (s *sink) has(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.got[id] > 0
}

func (s *sink) twice() (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, n := range s.got {
		if n > 1 {
			ids = append(ids, id)
		}
	}
	return ids
}

func (s *sink) on(consumer string) mesh.Subscription {
	return mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), s.handle)
}

func events(consumer string, n int) []mesh.Event {
	list := make([]mesh.Event, n)
	for i := range list {
		list[i] = meshtest.Event(consumer)
		list[i].IdempotencyKey = fmt.Sprintf("%s:%d", consumer, i)
	}
	return list
}

func TestRollbackPublishesNothing(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s sink
	env.Relay(outbox.RelayConfig{})
	env.Handle(s.on("orders"))
	for range 20 {
		err := outbox.InTx(t.Context(), env.Pool, func(tx pgx.Tx) error {
			if _, err := outbox.WriteMany(t.Context(), tx, events("orders", 3)); err != nil {
				return err
			}
			return errors.New("roll back")
		})
		if err == nil {
			t.Fatal("committed")
		}
	}
	after := env.Write(events("orders", 5)...)
	env.AwaitCount(outbox.StatusDispatched, 5)
	if s.count() != 5 || !s.has(after[4].Row.ID) {
		t.Errorf("handled %d events", s.count())
	}
}

func relayJetStream(t *testing.T, nc *nats.Conn) nats.JetStreamContext {
	t.Helper()
	js, err := nc.JetStream(nats.MaxWait(meshtest.Patience))
	if err != nil {
		t.Fatal(err)
	}
	return js
}

// patientJetStream waits for a server that stands still; by default a request ends after 5 s.
func patientJetStream(t *testing.T, nc *nats.Conn) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(meshtest.Patience))
	if err != nil {
		t.Fatal(err)
	}
	return js
}

func write(ctx context.Context, pool *pgxpool.Pool, events ...mesh.Event) error {
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		_, err := outbox.WriteMany(ctx, tx, events)
		return err
	})
}
