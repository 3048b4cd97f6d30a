//go:build full

package delivery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func labelled(name, label, value string) string {
	first := label + `="` + value + `"`
	if label < "schema" {
		return "jetmesh_outbox_" + name + "{" + first + `,schema="mesh"}`
	}
	return "jetmesh_outbox_" + name + `{schema="mesh",` + first + "}"
}

func TestMetricsTellWhatBecameOfEvents(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	r, _ := env.Relay(outbox.RelayConfig{Grace: fixture.LongGrace})
	s := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		switch d.AggregateID {
		case "fails":
			return mesh.RetryAfter(10*time.Minute, errors.New("not yet"))
		case "dies":
			return mesh.Permanent(errors.New("never"))
		}
		return nil
	})
	env.Handle(s)
	list := fixture.Events("orders", 6)
	list[0].AggregateID = "fails"
	list[1].AggregateID = "dies"
	list = append(list, fixture.Events("nobody", 3)...)
	env.Write(list...)
	env.AwaitCount(outbox.StatusDispatched, 4)
	env.AwaitCount(outbox.StatusFailed, 2)
	// Those of the absent owner are set aside later, and what is committed is counted a moment afterwards.
	got := promtest.Await(t, r.Collector(), map[string]float64{
		labelled("tracked_rows", "state", "pending"): 3, labelled("tracked_rows", "state", "failed"): 2,
		fixture.Metric("up"): 1, fixture.Metric("lease_held"): 1, fixture.Metric("lease_epoch"): 1,
		fixture.Metric("pending_events"): 3, fixture.Metric("published_total"): 6, fixture.Metric("publish_errors_total"): 0,
		fixture.Metric("settled_rows_total"): 6, fixture.Metric("parked_total"): 0,
		labelled("tracked_rows", "state", "skipped"): 0,
		labelled("duplicates_total", "kind", "own"):  0,
		fixture.Metric("exhausted_events"):           1,
	})
	for _, name := range []string{fixture.Metric("oldest_unpublished_age_seconds"), fixture.Metric("oldest_unsettled_age_seconds"), labelled("oldest_waiting_age_seconds", "waits_for", "owner")} {
		if age := got[name]; age <= 0 || age > 600 {
			t.Errorf("%s is %v", name, age)
		}
	}
	promtest.Check(t, got, map[string]float64{labelled("oldest_waiting_age_seconds", "waits_for", "relay"): 0, labelled("oldest_waiting_age_seconds", "waits_for", "outcome"): 0})
	// Outcomes whose ack is slow are stored again. Then they are counted again, and as ignored.
	meshtest.Await(t, "the outcomes to be counted", func() bool {
		got := promtest.Gather(t, r.Collector())
		outcomes := func(kind string) float64 { return got[labelled("outcomes_total", "outcome", kind)] }
		dispatched, failed, exhausted := outcomes("dispatched"), outcomes("failed"), outcomes("exhausted")
		ignored, told := got[fixture.Metric("ignored_outcomes_total")]
		return told && dispatched >= 4 && failed >= 1 && exhausted >= 1 && dispatched+failed+exhausted == 6+ignored
	})
	problems, err := testutil.CollectAndLint(r.Collector())
	if err != nil || len(problems) > 0 {
		t.Errorf("lint: %v, %v", problems, err)
	}

	// One that stands by leaves the table to the one that works.
	standby, _ := env.Relay(outbox.RelayConfig{})
	got = promtest.Await(t, standby.Collector(), map[string]float64{fixture.Metric("up"): 1, fixture.Metric("lease_held"): 0, fixture.Metric("lease_epoch"): 0})
	for _, name := range []string{fixture.Metric("pending_events"), fixture.Metric("exhausted_events"), durable("pending_messages", "orders")} {
		if _, told := got[name]; told {
			t.Errorf("a relay that stands by tells %s", name)
		}
	}
}

// durable names a metric of an owner.
func durable(name, subscription string) string {
	return `jetmesh_durable_` + name + `{kind="owner",schema="mesh",subscription="` + subscription + `"}`
}

func TestRelayTellsOfSubscriptionsWhoseProcessIsGone(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	r, _ := env.Relay(outbox.RelayConfig{})
	hold := make(chan struct{})
	defer close(hold)
	held := make(chan struct{}, 10)
	s := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		held <- struct{}{}
		<-hold
		return nil
	})
	s.Concurrency = 1
	env.Mesh.DrainTimeout = time.Millisecond
	_, stop := env.Handle(s)
	env.Write(fixture.Events("orders", 20)...)
	<-held
	stop()
	idle := durable("idle_seconds", "orders")
	meshtest.Await(t, "the subscription to be idle, with its lag", func() bool {
		got := promtest.Gather(t, r.Collector())
		return got[idle] > 3 && got[durable("pending_messages", "orders")]+got[durable("ack_pending_messages", "orders")] == 20
	})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	meshtest.Await(t, "the subscription to be served", func() bool {
		got := promtest.Gather(t, r.Collector())
		return got[idle] < 3 && got[durable("pending_messages", "orders")]+got[durable("ack_pending_messages", "orders")] == 0
	})
}

func TestRelayTellsHowFullStreamsAre(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	r, _ := env.Relay(outbox.RelayConfig{})
	var h fixture.Sink
	m, _ := env.Handle(h.On("orders"))
	floors, err := m.JetStream().Stream(t.Context(), "KV_mesh-floors")
	if err != nil {
		t.Fatal(err)
	}
	unlimited := floors.CachedInfo().Config // an existing bucket may have no size limit
	unlimited.MaxBytes = -1
	if _, err := m.JetStream().UpdateStream(t.Context(), unlimited); err != nil {
		t.Fatal(err)
	}
	env.Write(fixture.Events("orders", 100)...)
	env.AwaitCount(outbox.StatusDispatched, 100)
	var got map[string]float64
	meshtest.Await(t, "a scrape with all streams", func() bool { // one that runs out of time lacks the later ones
		got = promtest.Gather(t, r.Collector())
		for _, stream := range []string{"MESH_AUDIT", "MESH_DEAD", "KV_mesh-floors"} {
			if _, told := got[`jetmesh_stream_messages{schema="mesh",stream="`+stream+`"}`]; !told {
				return false
			}
		}
		return got[`jetmesh_stream_messages{schema="mesh",stream="MESH_EVENTS"}`] == 100
	})
	stored := got[`jetmesh_stream_bytes{schema="mesh",stream="MESH_EVENTS"}`]
	if stored < 100*100 {
		t.Errorf("%v bytes", stored)
	}
	promtest.Check(t, got, map[string]float64{
		`jetmesh_stream_fill_ratio{discard="new",schema="mesh",stream="MESH_EVENTS"}`: stored / float64(meshtest.Topology.MaxBytes),
		`jetmesh_stream_fill_ratio{discard="old",schema="mesh",stream="MESH_AUDIT"}`:  0,
		`jetmesh_stream_messages{schema="mesh",stream="MESH_DEAD"}`:                   0,
	})
	if _, told := got[`jetmesh_stream_fill_ratio{discard="new",schema="mesh",stream="KV_mesh-floors"}`]; told {
		t.Error("a share of no limit")
	}
}

func TestRelayTellsOfDeadLetters(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	r, _ := env.Relay(outbox.RelayConfig{})
	never := func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("never")) }
	var h fixture.Sink
	env.Handle(h.On("orders"), mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), never)), mesh.Handle(mesh.RawRoute("mails", mesh.AnyType), never))
	meshtest.Await(t, "the subscriptions", func() bool {
		_, there := promtest.Gather(t, r.Collector())[`jetmesh_durable_idle_seconds{kind="owner",schema="mesh",subscription="audit"}`]
		return there
	})
	env.Write(append(fixture.Events("orders", 3), fixture.Events("mails", 2)...)...)
	env.AwaitCount(outbox.StatusFailed, 3+2)
	meshtest.Await(t, "the dead letters", func() bool { // a collector looks at them now and then, a new one at once
		return promtest.Gather(t, r.Collector())[`jetmesh_durable_dead_letters{kind="owner",schema="mesh",subscription="audit"}`] == 3
	})
	promtest.Await(t, r.Collector(), map[string]float64{durable("dead_letters", "orders"): 0, durable("dead_letters", "mails"): 2})
}

func TestOldTransactionsAreTold(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	r, _ := env.Relay(outbox.RelayConfig{})
	tx, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	age := fixture.Metric("oldest_transaction_age_seconds")
	meshtest.Await(t, "its age", func() bool { return promtest.Gather(t, r.Collector())[age] > 2 })
	if err := tx.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "it to be gone", func() bool { got, told := promtest.Gather(t, r.Collector())[age]; return told && got < 2 })
}

// The relay lists all subscriptions anyway: a scrape asks the server for none of them.
//
//test:slow
func TestScrapeOfManySubscriptionsAsksForNone(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m := env.NewMesh()
	const many = 1000
	for i := range many { // by hand, in memory: Place takes a tenth of a second for each
		name := fmt.Sprint("subscriber-", i)
		_, err := m.JetStream().CreateConsumer(t.Context(), m.Names.EventsStream(), jetstream.ConsumerConfig{
			Durable: m.Names.OwnerDurable(name), FilterSubject: m.Names.ConsumerFilter(name),
			AckPolicy: jetstream.AckExplicitPolicy, MemoryStorage: true, Metadata: map[string]string{"mesh.kind": meshtype.KindOwner, "mesh.consumers": name},
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	r, _ := env.Relay(outbox.RelayConfig{})
	c := r.Collector()
	count := func(got map[string]float64) (n int) {
		for name := range got {
			if strings.HasPrefix(name, "jetmesh_durable_pending_messages") {
				n++
			}
		}
		return n
	}
	meshtest.Await(t, "all subscriptions to be told of", func() bool { return count(promtest.Gather(t, c)) == many })
	before, began := env.NC.Stats().OutMsgs, time.Now()
	const scrapes = 20
	for range scrapes {
		if n := count(promtest.Gather(t, c)); n != many {
			t.Fatalf("%d subscriptions", n)
		}
	}
	asked, took := env.NC.Stats().OutMsgs-before, time.Since(began)
	t.Logf("%s a scrape, %d requests in %s", took/scrapes, asked, took)
	if most := 100 + 50*uint64(took.Seconds()); asked > most { // the relay's own work, and each stream now and then
		t.Errorf("%d requests while there were %d scrapes, at most %d expected", asked, scrapes, most)
	}
}

func TestMetricsTellWhoseDuplicatesWere(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), env.NC)
	env.Relay(outbox.RelayConfig{})
	// What a relay that was killed had published, and of two events one whose message has gone since.
	m := env.NewMesh()
	byHand := func(key string) uint64 {
		t.Helper()
		e := other.Write(fixture.Keyed(key))[0].Row.Event
		ack, err := m.JetStream().PublishMsg(t.Context(), e.Message(m.Names.EventSubject(e.Consumer, e.Type), e.MsgID()))
		if err != nil {
			t.Fatal(err)
		}
		return ack.Sequence
	}
	byHand("own")
	stream, err := m.Events(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.DeleteMsg(t.Context(), byHand("gone")); err != nil {
		t.Fatal(err)
	}
	r, _ := other.Relay(outbox.RelayConfig{Grace: fixture.LongGrace})
	var h fixture.Sink
	env.Handle(h.On("orders"))
	env.Handle(h.On("mails"))
	first := env.Write(fixture.Keyed("same"), fixture.Keyed("again"))
	env.AwaitCount(outbox.StatusDispatched, len(first))
	same := other.Write(fixture.Keyed("same"))[0].Row.ID
	e := fixture.Keyed("again")
	e.Consumer = "mails"
	again := other.Write(e)[0].Row.ID
	other.AwaitStatus(same, outbox.StatusSkipped)
	other.AwaitStatus(again, outbox.StatusDispatched)
	promtest.Await(t, r.Collector(), map[string]float64{
		fixture.Metric("published_total"):               2,
		labelled("duplicates_total", "kind", "own"):     1,
		labelled("duplicates_total", "kind", "foreign"): 1,
		labelled("duplicates_total", "kind", "other"):   1,
		labelled("duplicates_total", "kind", "gone"):    1,
	})
}

//test:slow
func TestScrapeGoesWithoutAPostgresThatIsAway(t *testing.T) {
	t.Parallel()
	pg := meshtest.NewPostgres(t)
	_, nc := natstest.Start(t)
	env := meshtest.On(t, pg.Pool, nc)
	r, _ := env.Relay(outbox.RelayConfig{Grace: fixture.LongGrace})
	var h fixture.Sink
	env.Handle(h.On("orders"))
	env.AwaitStatus(env.Write(fixture.Keyed("a"))[0].Row.ID, outbox.StatusDispatched)
	meshtest.Await(t, "the relay to know", func() bool { s := r.Stats(); return s.Published == 1 && s.Settled == 1 })
	if err := pg.Kill(); err != nil {
		t.Fatal(err)
	}
	done := make(chan map[string]float64, 1)
	go func() { done <- promtest.Gather(t, r.Collector()) }()
	select {
	case got := <-done:
		promtest.Check(t, got, map[string]float64{fixture.Metric("up"): 0, fixture.Metric("published_total"): 1, fixture.Metric("settled_rows_total"): 1})
		if _, told := got[fixture.Metric("pending_events")]; told {
			t.Error("a backlog that nobody told")
		}
	case <-time.After(meshtest.Patience):
		t.Fatal("the scrape hangs")
	}
	if err := pg.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the table to be told of", func() bool {
		return promtest.Gather(t, r.Collector())[fixture.Metric("up")] == 1
	})
}

// Of many scrapes at once one looks at the table.
func TestScrapesShareOneLook(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	r, err := outbox.NewRelay(env.Pool, env.NewMesh(), outbox.RelayConfig{})
	if err != nil {
		t.Fatal(err)
	}
	env.Write(fixture.Events("orders", 5)...)
	c := r.Collector()
	meshtest.Await(t, "the table to be told of", func() bool {
		got := promtest.Gather(t, c)
		return got[fixture.Metric("pending_events")] == 5 && got[fixture.Metric("lease_held")] == 0
	})
	before := env.Pool.Stat().AcquireCount()
	var scrapes sync.WaitGroup
	for range 50 {
		scrapes.Go(func() { promtest.Gather(t, c) })
	}
	scrapes.Wait()
	if looks := env.Pool.Stat().AcquireCount() - before; looks > 10 { // one at a time, and one in five seconds
		t.Errorf("%d looks", looks)
	}
}
