//go:build full

package topiclog_test

import (
	"reflect"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (e *env) unsubscribe(consumer, eventType string) {
	e.t.Helper()
	e.edit(consumer, func(s *subscribers.Subscriber) { s.Change(eventType, subscribers.Topic{Removed: true}, time.Now()) })
}

func (e *env) rebuild(consumer string) {
	e.t.Helper()
	e.edit(consumer, func(s *subscribers.Subscriber) { s.Run++ })
}

func (e *env) awaitRun(consumer string, run int) {
	e.t.Helper()
	e.awaitReport("the new run", func(r subscribers.Report) bool { return r.Consumers[consumer].Run == run })
}

// loseBucket replaces the bucket of registrations with an empty one.
func (e *env) loseBucket() {
	e.t.Helper()
	js, ctx := e.mesh.JetStream(), e.t.Context()
	stream, err := js.Stream(ctx, kv.Stream(e.mesh.Names.FloorsBucket()))
	if err == nil {
		err = js.DeleteStream(ctx, stream.CachedInfo().Config.Name)
	}
	if err == nil {
		_, err = js.CreateStream(ctx, stream.CachedInfo().Config)
	}
	if err != nil {
		e.t.Fatal(err)
	}
}

func TestLostStoreLosesNoSubscriberTombstoneRunOrPlace(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("c", time.Now().Add(-time.Hour), "a", "b")
	e.subscribe("gone", oldest, "a")
	e.unsubscribe("gone", "a")
	e.rebuild("c")
	e.publish("a", 1, 3)
	stop := e.relay()
	await(e, 3, copiesOf, "c")
	e.exec(e.Pool, `delete from mesh.outbox`) // a place that was lost would show as new copies
	want, err := e.store.All(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	awaitRestored := func() {
		meshtest.Await(t, "the registrations to be restored", func() bool {
			got, _ := e.store.All(t.Context()) // an error leaves got empty
			return reflect.DeepEqual(got, want)
		})
		e.awaitRun("c", 1)
	}
	e.loseBucket()
	awaitRestored()

	// Handlers register again before the relay is back.
	stop()
	e.loseBucket()
	e.subscribe("c", time.Now(), "a")
	e.subscribe("gone", oldest, "a")
	e.relay()
	awaitRestored()
	e.publish("a", 4, 4)
	await(e, "c.1:a-4", `select coalesce(string_agg(idempotency_key, ' '), '') from mesh.outbox`)
}

// checkpoints reads every key of one token as a checkpoint.
func (e *env) checkpoints() map[string]meshtype.Checkpoint {
	e.t.Helper()
	all, err := kv.Under[meshtype.Checkpoint](e.t.Context(), kv.Open(e.mesh.JetStream(), e.mesh.Names.FloorsBucket()), "")
	if err != nil {
		e.t.Fatal(err)
	}
	return all
}

func TestEveryDocumentReadsAsARenamedSubscription(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("consumers", oldest, "a") // also the name of a checkpoint's field
	e.relay()
	e.awaitSynced()
	if err := e.store.SampleIdle(t.Context(), nil, time.Now()); err != nil {
		t.Fatal(err)
	}
	all := e.checkpoints()
	if len(all) != 4 {
		t.Errorf("got %+v, want the index, the subscriber, the report and the idle subscribers", all)
	}
	for key, c := range all {
		if c.Subscription != key || c.RenamedTo == "" {
			t.Errorf("%s reads as %+v, want a renamed subscription of that name", key, c)
		}
	}
}

func TestMeshWithoutTopicsStoresNoDocument(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	r, _ := e.Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
	promtest.Await(t, r.Collector(), map[string]float64{`jetmesh_topic_kept_events{schema="mesh"}`: 0}) // wait for the first status
	if all := e.checkpoints(); len(all) != 0 {
		t.Errorf("got %+v, want no document", all)
	}
	e.subscribe("c", oldest, "a")
	e.awaitSynced()
}

func TestOutboxThatJoinsLaterServesTheSubscribers(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	e.subscribe("c", time.Now().Add(-time.Minute), "a")
	j := e.handle("c", "a")
	e.awaitSynced()
	later := envOf(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), e.NC))
	later.publish("a", 1, 3)
	later.relay()
	j.expect(t, span(1, 3))
}

func TestRemovedSubscriberGetsNoMoreCopiesUntilAnOperatorAddsIt(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("c", oldest, "a")
	j := e.handle("c", "a")
	e.relay()
	e.publish("a", 1, 2)
	j.expect(t, span(1, 2))
	e.unsubscribe("c", "a")
	e.awaitSynced()
	e.publish("a", 3, 4)
	e.awaitNumbered()
	await(e, 2, copiesOf, "c")
	e.edit("c", func(s *subscribers.Subscriber) { s.Change("a", subscribers.Topic{}, time.Now()) })
	j.expect(t, span(1, 4))
}

func TestRebuildDeliversNoCopyOfTheEarlierRun(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("c", oldest, "a")
	j := e.handle("c", "a")
	stop := e.relay()
	e.publish("a", 1, 3)
	j.expect(t, span(1, 3))
	if _, err := engine.Of(e.mesh).Registry.PauseSubscription(t.Context(), "c", time.Now().Add(time.Hour), ""); err != nil {
		t.Fatal(err)
	}
	// A written event that forwards the header is not a copy.
	scan[string](e, `select mesh.write('c', 'a', 'order', 'O-1', '100', headers => jsonb_build_object($1::text, min(id::text)))::text from mesh.topic_event`, mesh.PublishedIDHeader)
	e.publish("a", 4, 300)
	await(e, 301, `select count(*) from mesh.outbox`)
	await(e, 4, `select count(published_at) from mesh.outbox`) // the others follow the written event
	e.rebuild("c")
	e.awaitRun("c", 1)
	if skipped := e.Count("skipped"); skipped != 297 {
		t.Fatalf("%d copies are skipped when the run is reported, want 297", skipped)
	}
	// The next session must leave the copies of the current run alone.
	await(e, 601, copiesOf, "c")
	stop()
	e.relay()
	if _, err := engine.Of(e.mesh).Registry.ResumeSubscription(t.Context(), "c"); err != nil {
		t.Fatal(err)
	}
	j.expect(t, append([]int{1, 2, 3, 100}, span(1, 300)...))
}

func TestPurgeKeepsWhatRetentionOrASubscriberNeeds(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		e := newEnv(t)
		e.exec(e.Pool, `alter table mesh.outbox add constraint stop check (consumer <> 'behind')`) // stops its copying
		e.relay()
		e.subscribe("behind", oldest, "held", "left")
		e.unsubscribe("behind", "left")
		e.publish("default", 1, 1500)
		for _, eventType := range []string{"held", "left", "forever", "long", "short"} {
			e.publish(eventType, 1, 2)
		}
		e.awaitNumbered()
		e.awaitSynced()
		e.exec(e.Pool, `update mesh.topic set keep_forever = event_type = 'forever',
		retention = case event_type when 'long' then interval '30 days' when 'short' then interval '1 hour' end`)
		began := time.Now()
		e.loseBucket()
		e.exec(e.Pool, `update mesh.topic_event set numbered_at = now() - case event_type when 'short' then interval '1 day' else '8 days' end where ordinal < 1500`)
		const kept = `select string_agg(event_type || '=' || n, ' ' order by event_type) from (select event_type, count(*) n from mesh.topic_event group by 1) e`
		await(e, "default=1 forever=2 held=2 long=2", kept)
		if took := time.Since(began); took < newBucketGrace {
			t.Errorf("the log was purged %s after the bucket was made, want at least %s", took, newBucketGrace)
		}
		r := e.awaitReport("the purge", func(r subscribers.Report) bool { return r.Types["default"].Kept == 1 })
		if got := r.Types["default"]; got.Published != 1500 || time.Since(got.PurgedUntil) < 7*24*time.Hour || got.PurgedUntil.IsZero() {
			t.Errorf("the purged type is reported as %+v, want 1500 events, purged until 8 days ago", got)
		}
		if got := r.Types["forever"]; got.Retention != 0 || !got.PurgedUntil.IsZero() {
			t.Errorf("the type that is kept for ever is reported as %+v, want no retention and no purge", got)
		}
		e.exec(e.Pool, `alter table mesh.outbox drop constraint stop`)
		e.handle("behind", "held")
		await(e, "default=1 forever=2 long=2", kept)
		await(e, 2, copiesOf, "behind")
	})
}

func TestLogIsNotPurgedWhileAResetWaits(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		e := newEnv(t)
		j := e.handle("c", "a")
		e.subscribe("c", oldest, "a")
		e.relay()
		e.publish("a", 1, 2)
		e.publish("other", 1, 2)
		j.expect(t, span(1, 2))
		e.edit("c", func(s *subscribers.Subscriber) {
			s.Reset = subscribers.Reset{ID: "r", Until: time.Now().Add(time.Hour)}
		})
		e.exec(e.Pool, `update mesh.topic_event set numbered_at = now() - interval '8 days'`)
		await(e, 0, `select count(*) from mesh.topic_event where event_type = 'other'`)
		time.Sleep(time.Second)
		if kept := scan[int](e, `select count(*) from mesh.topic_event`); kept != 2 {
			t.Fatalf("%d events are kept, want the 2 that the reset needs", kept)
		}
		e.edit("c", func(s *subscribers.Subscriber) { s.Reset.Cancel(time.Now()) })
		await(e, 0, `select count(*) from mesh.topic_event`)
	})
}

func TestMetricsShowUnnumberedEventsAndLag(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("c", oldest, "a")
	e.publish("a", 1, 5010)
	standby, err := outbox.NewRelay(e.Pool, e.mesh, outbox.RelayConfig{})
	if err != nil {
		t.Fatal(err)
	}
	promtest.Check(t, promtest.Gather(t, standby.Collector()), map[string]float64{`jetmesh_topic_unnumbered_events{schema="mesh"}`: 5010})
	r, _ := e.Relay(outbox.RelayConfig{})
	promtest.Await(t, r.Collector(), map[string]float64{
		`jetmesh_topic_published_total{schema="mesh"}`:                         5010,
		`jetmesh_topic_copies_total{schema="mesh"}`:                            5000,
		`jetmesh_topic_kept_events{schema="mesh"}`:                             5010,
		`jetmesh_topic_lag_events{consumer="c",schema="mesh"}`:                 10,
		`jetmesh_topic_stopped{consumer="c",reason="unsettled",schema="mesh"}`: 1,
	})
}
