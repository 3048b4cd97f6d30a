//go:build full

package outbox_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func ignorePlaced(context.Context, mesh.Delivery[placedOrder]) error { return nil }

// publishPlaced commits the events from to to of one aggregate.
func publishPlaced(t *testing.T, env *meshtest.Env, aggregate string, from, to int) {
	t.Helper()
	for n := from; n <= to; n++ {
		requireNoError(t, outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
			_, err := outbox.New(nil).Publish(t.Context(), tx, placedTopic.New(aggregate, placedOrder{n}))
			return err
		}))
	}
}

// recordPlaced runs an ordered subscriber that inserts each event into table heard of env's database.
func recordPlaced(t *testing.T, env *meshtest.Env, consumer string, from mesh.From) {
	t.Helper()
	_, err := env.Pool.Exec(t.Context(), `create table if not exists heard (seq serial, consumer text, aggregate text, n int, published uuid)`)
	requireNoError(t, err)
	sub := outbox.Handle(outbox.New(env.Pool), placedTopic.Subscriber(consumer, from), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[placedOrder]) error {
		_, err := tx.Exec(ctx, `insert into heard values (default, $1, $2, $3, $4)`, d.Consumer, d.AggregateID, d.Data.N, d.PublishedID())
		return err
	})
	env.Handle(sub)
}

// awaitHeard waits for an aggregate's event to, and requires that exactly the events from to to came, in order.
func awaitHeard(t *testing.T, env *meshtest.Env, consumer, aggregate string, from, to int) {
	t.Helper()
	var got, want []int
	meshtest.Await(t, fmt.Sprintf("%s to hear event %d of %s", consumer, to, aggregate), func() bool {
		requireNoError(t, env.Pool.QueryRow(t.Context(), `select array_agg(n order by seq) from heard where consumer = $1 and aggregate = $2`, consumer, aggregate).Scan(&got))
		return len(got) > 0 && got[len(got)-1] == to
	})
	for n := from; n <= to; n++ {
		want = append(want, n)
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s heard %v of %s, want %v", consumer, got, aggregate, want)
	}
}

func registrations(t *testing.T, env *meshtest.Env) subscribers.Store {
	t.Helper()
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	requireNoError(t, err)
	return subscribers.Open(m.JetStream(), m.Names)
}

// awaitRegistered waits until the index lists the consumer, and it has the type.
func awaitRegistered(t *testing.T, store subscribers.Store, consumer, eventType string) (sub subscribers.Subscriber) {
	t.Helper()
	meshtest.Await(t, consumer+" to subscribe to "+eventType, func() bool {
		all, _ := store.All(t.Context())
		for _, sub = range all {
			if _, found := sub.Topics[eventType]; found && sub.Consumer == consumer {
				return true
			}
		}
		return false
	})
	return sub
}

// Relay and handlers have the fewest NATS permissions that a deployed nats.conf may give them.
func TestLateSubscriberGetsHistoryAndThenLiveEventsInOrder(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartFirstReleaseRoles(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	relays, handlers := roles.As(env, mesh.RoleRelay), roles.As(env, mesh.RoleHandler)
	relays.Relay(outbox.RelayConfig{})
	publishPlaced(t, env, "A", 1, 30)
	recordPlaced(t, handlers, "loyalty", mesh.FromOldest)
	publishPlaced(t, env, "A", 31, 60)
	awaitHeard(t, env, "loyalty", "A", 1, 60)
	recordPlaced(t, handlers, "search", mesh.FromOldest)
	publishPlaced(t, env, "A", 61, 70)
	awaitHeard(t, env, "loyalty", "A", 1, 70)
	awaitHeard(t, env, "search", "A", 1, 70)
	requireText(t, env.Pool, `select count(*)::text from heard join mesh.topic_event e on e.id = published`, "140")
	roles.Settle(relays.NC)
	roles.Settle(handlers.NC)
	for _, denial := range roles.Denied() {
		if strings.Contains(denial, "topics=") {
			t.Errorf("got %s, want no denial", denial)
		}
	}
}

func TestSubscriberFromNowGetsATransactionThatWasOpen(t *testing.T) {
	t.Parallel()
	ctx, env := t.Context(), meshtest.New(t)
	_, stop := env.Relay(outbox.RelayConfig{})
	publishPlaced(t, env, "A", 1, 1)
	meshtest.Await(t, "the old event's number", func() bool {
		tag, err := env.Pool.Exec(ctx, `update mesh.topic_event set numbered_at = numbered_at - interval '1 hour' where position is not null`)
		return err == nil && tag.RowsAffected() == 1
	})
	stop()
	env.Relay(outbox.RelayConfig{})
	open := fixture.Begin(t, env.Pool)
	_, err := outbox.New(nil).Publish(ctx, open, placedTopic.New("A", placedOrder{2}))
	requireNoError(t, err)
	_, err = open.Exec(ctx, `update mesh.topic_event set created_at = created_at - interval '1 hour' where position is null`)
	requireNoError(t, err)

	recordPlaced(t, env, "mail", mesh.FromNow)
	publishPlaced(t, env, "B", 1, 1)
	awaitHeard(t, env, "mail", "B", 1, 1)
	requireNoError(t, open.Commit(ctx))
	awaitHeard(t, env, "mail", "A", 2, 2)
}

func TestSubscriberHearsAnOutboxThatJoinsLater(t *testing.T) {
	t.Parallel()
	shop := meshtest.New(t)
	loyalty, outlet := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.NC), meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.NC)
	shop.Relay(outbox.RelayConfig{})
	recordPlaced(t, loyalty, "loyalty", mesh.FromNow)
	awaitRegistered(t, registrations(t, shop), "loyalty", placedTopic.Type)
	publishPlaced(t, shop, "A", 1, 5)
	awaitHeard(t, loyalty, "loyalty", "A", 1, 5)
	publishPlaced(t, outlet, "B", 1, 5)
	outlet.Relay(outbox.RelayConfig{})
	publishPlaced(t, outlet, "B", 6, 10)
	awaitHeard(t, loyalty, "loyalty", "B", 1, 10)
}

func TestLargestPublishedEventReachesTheLongestConsumer(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var size atomic.Int64
	env.Handle(mesh.Handle(mesh.Topic[[]byte]{Type: placedTopic.Type, Codec: mesh.Raw}.Subscriber(strings.Repeat("c", 64), mesh.FromOldest), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		size.Store(int64(len(d.Data)))
		return nil
	}))
	env.Relay(outbox.RelayConfig{})
	e := placedEvent(strings.Repeat("k", 63), 1)
	e.ID = uuid.NewString()
	e.TraceID = "t-1"
	fillToLimit(&e, 0)
	requireNoError(t, pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(t.Context(), tx, e)
		return err
	}))
	meshtest.Await(t, "the whole payload", func() bool { return size.Load() == int64(len(e.Payload)) })
}

func TestInvalidSubscribersAreRefusedAtStart(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	from := func(from mesh.From) mesh.Subscription {
		return mesh.Handle(placedTopic.Subscriber("mail", from), ignorePlaced)
	}
	for want, subs := range map[string][]mesh.Subscription{
		"There is no default":              {from(mesh.From{})},
		"outside 1970 to 2199":             {from(mesh.FromTime(time.Time{}))},
		"stats cannot subscribe":           {mesh.Tap("stats", from(mesh.FromNow))},
		"set twice, to oldest and to now":  {from(mesh.FromOldest), from(mesh.FromNow)},
		"subscribe to each type by name":   {mesh.Handle(mesh.Topic[[]byte]{Type: mesh.AnyType, Codec: mesh.Raw}.Subscriber("mail", mesh.FromNow), func(context.Context, mesh.Delivery[[]byte]) error { return nil })},
		"is nil: give it a pool":           {outbox.Handle(outbox.New(nil), mesh.Topic[[]byte]{Type: "t", Codec: mesh.Raw}.Subscriber("mail", mesh.FromNow), fixture.Effect)},
		"handler for mail order.placed is": {outbox.Handle(outbox.New(nil), placedTopic.Subscriber("mail", mesh.FromNow), nil)},
	} {
		m, err := mesh.New(nc, mesh.Config{})
		requireNoError(t, err)
		m.Handle(subs...)
		if err := engine.Of(m).Run(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRefusedSubscriberIsNotRegistered(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	requireNoError(t, err)
	other := mesh.Handle(mesh.Route[placedOrder]{Consumer: "other", Type: "other"}, ignorePlaced)
	other.Name = "mail"
	requireNoError(t, engine.Of(m).Place(t.Context(), meshtest.Unordered(other)))
	m.Handle(mesh.Handle(placedTopic.Subscriber("mail", mesh.FromOldest), ignorePlaced))
	if err := engine.Of(m).Run(t.Context()); err == nil {
		t.Fatal("Run accepted the durable of another consumer")
	}
	if got, err := registrations(t, env).Get(t.Context(), "mail"); err != nil || len(got[0].Topics) > 0 {
		t.Fatalf("got %v, %v; want no registration", got, err)
	}
	if list, err := engine.Of(m).Registry.Durables(t.Context()); err != nil || list[0].Ordered {
		t.Errorf("got %+v, %v; want the order unchanged", list, err)
	}
}

func TestHandlersAddOnlyAbsentTypesAndRestoreThemAfterALostStore(t *testing.T) {
	t.Parallel()
	ctx, env, log := t.Context(), meshtest.New(t), new(logtest.Log)
	env.Log = zerolog.New(log)
	env.Mesh.CheckpointInterval = 50 * time.Millisecond
	store, start := registrations(t, env), time.Now().Add(-time.Hour).Truncate(time.Second)
	_, err := store.Update(ctx, []string{"mail"}, func(s *subscribers.Subscriber) bool {
		s.Set("known", subscribers.Topic{Start: start})
		s.Change("removed", subscribers.Topic{Removed: true}, start)
		return true
	})
	requireNoError(t, err)
	purged := subscribers.TypeReport{PurgedUntil: start}
	requireNoError(t, store.PutReport(ctx, subscribers.Report{Source: "s", Name: "shop/mesh", Types: map[string]subscribers.TypeReport{"old": purged, "new": purged}}))
	on := func(consumer, eventType string, from mesh.From) mesh.Subscription {
		return mesh.Handle(mesh.Topic[placedOrder]{Type: eventType}.Subscriber(consumer, from), ignorePlaced)
	}
	subs := []mesh.Subscription{on("mail", "known", mesh.FromOldest), on("mail", "removed", mesh.FromOldest), on("mail", "old", mesh.FromOldest), on("mail", "new", mesh.FromNow)}
	for i := range 5 {
		subs = append(subs, on(fmt.Sprint("other", i), "quiet", mesh.FromTime(start)))
	}
	earliest := time.Now().Add(-time.Minute)
	m, _ := env.Handle(subs...)
	for i := range 5 {
		if got := awaitRegistered(t, store, fmt.Sprint("other", i), "quiet").Topics["quiet"].Start; !got.Equal(start) {
			t.Errorf("FromTime: got %v, want %v", got, start)
		}
	}
	first := awaitRegistered(t, store, "mail", "new")
	if got := first.Topics; len(got) != 4 || !got["known"].Start.Equal(start) || !got["removed"].Removed || !got["old"].Start.IsZero() || got["new"].Start.Before(earliest) {
		t.Fatalf("got %+v, want the stored start and tombstone, and the two new types", got)
	}
	meshtest.Await(t, "both warnings", func() bool {
		return log.Has("has unsubscribed", "jetmesh topics subscribe mail removed") && log.Has("before the oldest kept event", `"type":"old"`, "shop.mesh")
	})
	if log.Has("before the oldest kept event", `"type":"new"`) {
		t.Errorf("got a warning about a start after the purged events:\n%s", log)
	}

	js := m.JetStream()
	requireNoError(t, js.DeleteKeyValue(ctx, m.Names.FloorsBucket()))
	requireNoError(t, js.DeleteStream(ctx, m.Names.EventsStream()))
	requireNoError(t, engine.Of(m).Topology.ApplyTopology(ctx, meshtest.Topology))
	if again := awaitRegistered(t, store, "mail", "new"); fmt.Sprint(again) != fmt.Sprint(first) {
		t.Fatalf("after the loss: got %v, want %v", again, first)
	}
}

func TestSubscriberContinuesThePublishersTrace(t *testing.T) {
	t.Parallel()
	spans, env := tracetest.NewSpanRecorder(), meshtest.New(t)
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	t.Cleanup(func() { provider.Shutdown(context.Background()) })
	ctx, _ := provider.Tracer("test").Start(t.Context(), "request")
	requireNoError(t, outbox.New(env.Pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(ctx, tx, placedTopic.New("O-1", placedOrder{1}))
		return err
	}))
	ended := spans.Ended()
	if len(ended) != 1 || ended[0].Name() != "create order.placed" {
		t.Fatalf("got spans %v, want one named after the topic", ended)
	}
	var parent atomic.Pointer[string]
	env.Handle(mesh.Handle(placedTopic.Subscriber("mail", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[placedOrder]) error {
		parent.Store(&d.TraceParent)
		return nil
	}))
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the copy", func() bool { return parent.Load() != nil })
	if got, want := *parent.Load(), ended[0].SpanContext().SpanID().String(); !strings.Contains(got, want) {
		t.Errorf("got traceparent %q, want span %s", got, want)
	}
}
