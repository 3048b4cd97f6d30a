//go:build full

package handlers

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func paymentsOf[T any]() mesh.Topic[T] {
	return mesh.Topic[T]{Type: "payment.made", AggregateType: "payment"}
}

// A till has the payloads that its handlers have got.
type till[T any] struct {
	mu  sync.Mutex
	got []T
}

func (l *till[T]) take(data T) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.got = append(l.got, data)
	return nil
}

func (l *till[T]) taken() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.got)
}

var tillConsumers = []string{"plain", "route", "batch", "tx", "raw"}

// handlers returns a handler of each kind for tillConsumers, and a tap.
func (l *till[T]) handlers(box outbox.Client[pgx.Tx]) []mesh.Subscription {
	topic := paymentsOf[T]()
	one := func(_ context.Context, d mesh.Delivery[T]) error { return l.take(d.Data) }
	return []mesh.Subscription{
		mesh.Handle(topic.For("plain"), one),
		mesh.Handle(mesh.Route[T]{Consumer: "route", Type: topic.Type}, one),
		mesh.HandleBatch(topic.For("batch"), func(_ context.Context, b mesh.Batch[T]) error { return l.take(b[0].Data) }),
		outbox.Handle(box, topic.For("tx"), func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[T]) error { return one(ctx, d) }),
		mesh.Handle(mesh.RawRoute("raw", topic.Type), func(_ context.Context, d mesh.Delivery[[]byte]) error {
			data, err := topic.Decode(d.Event)
			if err != nil {
				return err
			}
			return l.take(data)
		}),
		mesh.Tap("tap", mesh.Handle(topic.For("plain"), one)),
	}
}

func pay[T any](t *testing.T, box outbox.Client[pgx.Tx], data T) {
	t.Helper()
	for _, consumer := range tillConsumers {
		if _, err := fixture.SendWith(t.Context(), box, paymentsOf[T]().For(consumer).New("1", data)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRenamedFieldFailsUntilADeployMakesItOptional(t *testing.T) {
	t.Parallel()
	type (
		sent struct {
			Amount int `json:"amount"`
		}
		outdated struct {
			Cents int `json:"cents"`
		}
		mended struct {
			Cents  int `json:"cents,omitempty"`
			Amount int `json:"amount,omitempty"`
		}
	)
	env := meshtest.New(t)
	box := outbox.New(env.Pool)
	var before till[outdated]
	_, stop := env.Handle(before.handlers(box)...)
	env.Relay(outbox.RelayConfig{})
	pay(t, box, sent{4200})
	meshtest.Await(t, "each handler's first attempt", func() bool {
		return len(before.taken()) > 0 || scan[bool](t, env, `select bool_and(status = 'failed') and bool_or(consumer = 'tap-on-plain') from mesh.outbox`)
	})
	if got := before.taken(); len(got) > 0 {
		t.Fatalf("a payment of 4200 cents was handled as %+v", got)
	}
	for _, consumer := range tillConsumers {
		got := scan[string](t, env, `select error_code || ': ' || error_message from mesh.outbox where consumer = $1`, consumer)
		if !strings.HasPrefix(got, mesh.CodeUndecodable) || !strings.Contains(got, `field "cents" is missing`) || !strings.Contains(got, "omitempty") {
			t.Errorf("%s has failed with %q, want the field and the remedy", consumer, got)
		}
	}

	stop()
	var after till[mended]
	env.Handle(after.handlers(box)...)
	want := slices.Repeat([]mended{{Amount: 4200}}, len(tillConsumers)+1)
	meshtest.Await(t, "the retries", func() bool { return slices.Equal(after.taken(), want) })
}

func TestOptionalAndFurtherFieldsPass(t *testing.T) {
	t.Parallel()
	type (
		Card  struct{ Last4 string }
		stamp struct{ At time.Time }
		sent  struct {
			stamp
			CENTS   int
			Lines   []Card
			Taxes   map[string]int
			Extra   any
			Further string
		}
		read struct {
			stamp
			*Card
			Cents  int `json:"cents"`
			Lines  []Card
			Taxes  map[string]int
			Extra  any
			Coupon *string
			Tip    int       `json:",omitempty"`
			Due    time.Time `json:",omitzero"`
		}
	)
	env := meshtest.New(t)
	box := outbox.New(env.Pool)
	var l till[read]
	env.Handle(l.handlers(box)...)
	env.Relay(outbox.RelayConfig{})
	pay(t, box, sent{CENTS: 4200})
	meshtest.Await(t, "each handler", func() bool { return len(l.taken()) > len(tillConsumers) })
	for _, got := range l.taken() {
		if got.Cents != 4200 {
			t.Errorf("a handler got %+v", got)
		}
	}
}
