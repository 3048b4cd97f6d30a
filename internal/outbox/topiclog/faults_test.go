//go:build full

package topiclog_test

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// overwrite stores bytes as a consumer's registration. Nil deletes it.
func (e *env) overwrite(consumer string, data []byte) {
	e.t.Helper()
	bucket, key := kv.Open(e.mesh.JetStream(), e.mesh.Names.FloorsBucket()), "topics=consumer="+consumer
	_, revision, _, err := bucket.Get(e.t.Context(), key)
	if err == nil {
		_, err = bucket.Put(e.t.Context(), key, data, revision)
	}
	if err != nil {
		e.t.Fatal(err)
	}
}

func TestCorruptRegistrationStopsNoOtherSubscriber(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		e := newEnv(t)
		e.subscribe("known", oldest, "a")
		stop := e.relay()
		e.awaitSynced()
		stop()
		corrupt := map[string]string{
			"known":    `not JSON`,
			"run":      `{"value": {"consumer": "run", "run": 3000000000, "topics": {"a": {}}}}`,
			"type":     `{"value": {"consumer": "type", "topics": {"\u0000": {}}}}`,
			"start":    `{"value": {"consumer": "start", "topics": {"a": {"start": "0000-01-01T00:00:00Z"}}}}`,
			"misnamed": `{"value": {"consumer": "other", "topics": {"a": {}}}}`,
		}
		for consumer, data := range corrupt {
			e.subscribe(consumer, oldest, "a")
			e.overwrite(consumer, []byte(data))
		}
		e.publish("a", 1, 3)
		e.exec(e.Pool, `insert into mesh.topic (event_type, retention) values ('a', '1 minute')`)
		e.relay()
		e.Handle(mesh.Handle(mesh.Topic[[]byte]{Type: "a", Codec: mesh.Raw}.Subscriber("healthy", mesh.FromOldest), succeed))
		e.AwaitCount("dispatched", 3)
		await(e, 3, copiesOf, "known")
		e.exec(e.Pool, `update mesh.topic_event set numbered_at = numbered_at - interval '1 hour'`)
		if _, err := engine.Of(e.mesh).Registry.Subscriptions(t.Context()); err != nil {
			t.Errorf("listing the subscriptions: %v, want no error", err)
		}
		m, err := mesh.New(e.NC, e.Mesh)
		if err != nil {
			t.Fatal(err)
		}
		m.Handle(mesh.Handle(mesh.Topic[[]byte]{Type: "a", Codec: mesh.Raw}.Subscriber("run", mesh.FromOldest), succeed))
		if err := engine.Of(m).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "nats kv del mesh-floors topics=consumer=run") {
			t.Errorf("Run with a corrupt registration returned %v, want the remedy", err)
		}

		// The sync loop tries to purge between two reports.
		began := time.Now()
		e.awaitReport("the end of the bucket's grace", func(r subscribers.Report) bool {
			e.exec(e.Pool, `insert into mesh.topic (event_type) values ('tick') on conflict (event_type) do update set published = topic.published + 1`)
			return r.At.Sub(began) > newBucketGrace+time.Second
		})
		if kept := scan[int](e, `select count(*) from mesh.topic_event`); kept != 3 {
			t.Errorf("the log has %d events while registrations are corrupt, want 3", kept)
		}
		for consumer := range corrupt {
			e.overwrite(consumer, nil)
		}
		meshtest.Await(t, "the relay to write the registration back", func() bool {
			list, err := e.store.Get(t.Context(), "known")
			return err == nil && len(list[0].Active()) == 1
		})
		await(e, 0, `select count(*) from mesh.topic_event`)
	})
}

func TestReportOmitsTheTypesThatDoNotFit(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	const types = 6000
	e.exec(e.Pool, `insert into mesh.topic (event_type, published, purged, last_position, last_at, purged_until)
		select repeat('a', 60) || n, 1, 1, n, now(), now() from generate_series(1, $1::int) n`, types)
	e.subscribe("c", oldest, "z")
	e.publish("z", 1, 1)
	e.relay()
	r := e.awaitReport("the subscribed type", func(r subscribers.Report) bool { return r.Types["z"].Published == 1 })
	if r.OmittedTypes == 0 || len(r.Types) < types/2 || len(r.Types)+r.OmittedTypes != types+1 {
		t.Fatalf("the report lists %d types and omits %d, want most of %d listed and the rest counted", len(r.Types), r.OmittedTypes, types+1)
	}
	op, omitted := topics.Operator{Mesh: e.mesh}, strings.Repeat("a", 60)+"999"
	if list, err := op.List(t.Context()); err != nil || list.Outboxes[0].OmittedTypes != r.OmittedTypes {
		t.Errorf("listed outboxes %+v and error %v, want %d omitted types", list.Outboxes, err, r.OmittedTypes)
	}
	if done, err := op.Subscribe(t.Context(), "late", omitted, mesh.FromOldest); err != nil || len(done.Purged) != 1 {
		t.Errorf("subscribing to an omitted type: got %+v and error %v, want its purge", done, err)
	}
}

// breakCounts shadows the operator that counting uses to recognise a copy. It fails while broken.fault has a row.
const breakCounts = `
create schema broken;
create table broken.fault as select 1;
create function broken.has(object jsonb, key text) returns boolean language sql as $$
	select jsonb_exists(object, key) and 1 / (1 - count(*)) = 1 from broken.fault where key = '` + mesh.PublishedIDHeader + `' $$;
create operator broken.? (leftarg = jsonb, rightarg = text, function = broken.has)`

func TestFailingCountIsReported(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.exec(e.Pool, breakCounts)
	e.Write(meshtest.Event("c")) // a row to count
	e.subscribe("c", oldest, "a")
	e.publish("a", 1, 1)
	pool := pgtest.Reopen(t, e.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["search_path"] = "broken, pg_catalog" })
	meshtest.On(t, pool, e.NC).Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
	e.awaitNumbered() // the first copy needs no count
	e.publish("a", 2, 3)
	e.awaitReport("a failing subscriber", func(r subscribers.Report) bool { return r.Consumers["c"].Stopped == subscribers.StoppedFailing })
	e.exec(e.Pool, `delete from broken.fault`)
	await(e, 4, copiesOf, "c")
	e.awaitReport("no stop", func(r subscribers.Report) bool { return r.Consumers["c"].Stopped == "" })
}
