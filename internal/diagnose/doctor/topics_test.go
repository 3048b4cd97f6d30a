package doctor_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const publishedAnHourAgo = `
insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, created_at)
values (gen_random_uuid(), 'order.placed', 'order', 'O-1', '{}', 'application/json', 't', now() - interval '1 hour')`

// heldByASilentRelay takes the lease as any relay does, and reports nothing.
const heldByASilentRelay = `update mesh.meta set lease_holder = 'silent-1', lease_epoch = lease_epoch + 1, lease_until = now() + interval '9 seconds'`

func (p *patient) subscribers() (*mesh.Mesh, subscribers.Store) {
	p.t.Helper()
	m, err := mesh.New(p.NC, mesh.Config{Logger: p.Log})
	if err != nil {
		p.t.Fatal(err)
	}
	return m, subscribers.Open(m.JetStream(), m.Names)
}

func (p *patient) register(consumer string, run int, topic subscribers.Topic) {
	p.t.Helper()
	_, store := p.subscribers()
	_, err := store.Update(p.t.Context(), []string{consumer}, func(s *subscribers.Subscriber) bool {
		s.Run = run
		s.Set("order.placed", topic)
		return true
	})
	if err != nil {
		p.t.Fatal(err)
	}
}

func expectTopicFindings(t *testing.T, by map[string]doctor.Finding, want int) {
	t.Helper()
	var found []doctor.Finding
	for name, f := range by {
		if strings.HasPrefix(name, "topics.") {
			found = append(found, f)
		}
	}
	if len(found) != want {
		t.Errorf("got %+v, want %d findings about topics", found, want)
	}
}

func TestWaitingPublishedEventsAreExplained(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	_, by := examine(t, p.cfg)
	expectTopicFindings(t, by, 0)
	p.serve()()
	_, by = examine(t, p.cfg)
	expectTopicFindings(t, by, 0)

	const check = "topics.waiting"
	p.exec(publishedAnHourAgo)
	_, by = examine(t, p.cfg)
	expect(t, by, check, doctor.Error, "1 published event waiting: no active relay")

	examineHeld := func() map[string]doctor.Finding {
		meshtest.Await(t, "an examination within the lease", func() bool {
			p.exec(heldByASilentRelay)
			_, by = examine(t, p.cfg)
			return by[check].Facts["reason"] != "topic_no_relay"
		})
		return by
	}
	expect(t, examineHeld(), check, doctor.Error, "relay silent-1 has not begun to work on them")

	role := "relay_" + p.Pool.Config().ConnConfig.Database
	p.exec(fmt.Sprintf(`create role %s; grant all on mesh.outbox to %[1]s`, role))
	expect(t, examineHeld(), check, doctor.Error, role+" lacks a grant")
	p.exec(fmt.Sprintf(`drop owned by %s; drop role %[1]s; update mesh.meta set lease_until = now()`, role))

	p.serve()
	_, by = examineUntil(t, p.cfg, "the event in the log", func(by map[string]doctor.Finding) bool {
		return by[check].Level == "" && by["topics.no_subscriber"].Level != ""
	})
	expect(t, by, "topics.no_subscriber", doctor.OK, "order.placed")
}

func TestSubscribersThatNoProcessRunsAreNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()()
	m, store := p.subscribers()
	for _, consumer := range []string{"gone", "never", "back", subscribers.WebhookConsumer} {
		p.register(consumer, 0, subscribers.Topic{})
	}
	if err := engine.Of(m).Place(t.Context(), mesh.Handle(mesh.RawRoute("gone", mesh.AnyType), succeed)); err != nil {
		t.Fatal(err)
	}
	if err := store.SampleIdle(t.Context(), nil, time.Now().Add(-8*24*time.Hour)); err != nil {
		t.Fatal(err)
	}
	p.register("new", 0, subscribers.Topic{})
	p.Handle(mesh.Handle(mesh.RawRoute("back", mesh.AnyType), succeed))
	p.Relay(outbox.RelayConfig{PollInterval: 10 * time.Millisecond})
	meshtest.Await(t, "the relay to see who runs", func() bool {
		idle, _ := store.Idle(t.Context())
		return !idle["new"].Since.IsZero() && idle["back"].Since.IsZero()
	})
	_, by := examine(t, p.cfg)
	expect(t, by, "topics.abandoned gone", doctor.Warning, "for 8 days")
	expect(t, by, "topics.abandoned never", doctor.Warning, "for 8 days")
	expect(t, by, "topics.no_events", doctor.OK, "order.placed")
	expectTopicFindings(t, by, 3)
}

func TestStuckSubscribersAreNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()()
	for _, consumer := range []string{"poisoned", "slow", "busy"} {
		p.register(consumer, 0, subscribers.Topic{})
	}
	p.register("removed", 0, subscribers.Topic{Removed: true, ChangedAt: time.Now()})
	p.register("search", 1, subscribers.Topic{})
	p.Handle(mesh.Handle(mesh.RawRoute("removed", "order.placed"), succeed))
	_, store := p.subscribers()
	lag := func(n int64) map[string]int64 { return map[string]int64{"order.placed": n} }
	err := store.PutReport(t.Context(), subscribers.Report{
		Source: "other", Name: "shop/mesh",
		Types: map[string]subscribers.TypeReport{"order.placed": {Published: 90, Kept: 50, Oldest: time.Now().Add(-72 * time.Hour), Retention: 24 * time.Hour}},
		Consumers: map[string]subscribers.Progress{
			"poisoned": {Lag: lag(7), Stopped: subscribers.StoppedExhausted},
			"slow":     {Lag: lag(50), Stopped: subscribers.StoppedUnsettled},
			"busy":     {Lag: lag(3), Stopped: subscribers.StoppedUnsettled},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	_, by := examineUntil(t, p.cfg, "the process to be listed", func(by map[string]doctor.Finding) bool {
		return by["topics.unsubscribed removed"].Level != ""
	})
	expect(t, by, "topics.stopped poisoned", doctor.Error, "shop: too many copies have failed or are postponed, or wait behind such a copy; 7 published events")
	expect(t, by, "topics.retention slow", doctor.Warning, "order.placed past its retention: 50 events")
	expect(t, by, "topics.unsubscribed removed", doctor.Warning, "a handler runs for order.placed")
	expect(t, by, "topics.rebuild search", doctor.Warning, "shop")
	expect(t, by, "topics.stopped busy", doctor.Warning, "copying waits in shop until it has handled its earlier copies; 3")
	expectTopicFindings(t, by, 6)
}

func TestRebuildIsNamedUntilItIsResumed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	m, _ := p.Handle(mesh.Handle(mesh.Topic[[]byte]{Type: "order.placed", Codec: mesh.Raw}.Subscriber("search", mesh.FromOldest), succeed))
	_, store := p.subscribers()
	meshtest.Await(t, "the subscriber and a report", func() bool {
		index, _, _ := store.Index(t.Context())
		return len(index.Consumers) > 0 && len(index.Outboxes) > 0
	})
	if _, err := (topics.Operator{Mesh: m}).Rebuild(t.Context(), "search", mesh.FromOldest, topics.RebuildOptions{}); err != nil {
		t.Fatal(err)
	}
	_, by := examine(t, p.cfg)
	expect(t, by, "topics.rebuild search", doctor.Warning, "waits for a resume")
	if _, err := engine.Of(m).Registry.ResumeSubscription(t.Context(), "search"); err != nil {
		t.Fatal(err)
	}
	_, by = examine(t, p.cfg)
	expect(t, by, "topics.no_events", doctor.OK, "order.placed")
	expectTopicFindings(t, by, 1)
}

func TestTypeWithoutEventsIsListedButNotCalledMisspelt(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()()
	p.register("mail", 0, subscribers.Topic{})
	_, store := p.subscribers()
	publish := func(source, eventType string) map[string]doctor.Finding {
		report := subscribers.Report{Source: source, Name: source + "/mesh", Types: map[string]subscribers.TypeReport{eventType: {Published: 1}}}
		if err := store.PutReport(t.Context(), report); err != nil {
			t.Fatal(err)
		}
		_, by := examine(t, p.cfg)
		return by
	}
	by := publish("shop", "orders.placed")
	expect(t, by, "topics.no_events", doctor.OK, "order.placed")
	if f, found := by["topics.misspelt mail"]; found {
		t.Errorf("got the guess %+v", f)
	}
	expectTopicFindings(t, publish("billing", "order.placed"), 0)
}

func TestCorruptRegistrationAndOmittedTypesAreNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()()
	p.register("broken", 0, subscribers.Topic{})
	p.register("search", 1, subscribers.Topic{})
	m, store := p.subscribers()
	bucket, err := m.JetStream().KeyValue(t.Context(), m.Names.FloorsBucket())
	if err == nil {
		_, err = bucket.PutString(t.Context(), "topics=consumer=broken", "not JSON")
	}
	if err == nil {
		err = store.PutReport(t.Context(), subscribers.Report{Source: "other", Name: "shop/mesh", OmittedTypes: 7})
	}
	if err != nil {
		t.Fatal(err)
	}
	_, by := examine(t, p.cfg)
	expect(t, by, "topics.corrupt broken", doctor.Error, "its registration in NATS is corrupt")
	expect(t, by, "topics.types shop", doctor.Warning, "7 published types do not fit")
	expect(t, by, "topics.rebuild search", doctor.Warning, "waits for shop")
	expectTopicFindings(t, by, 3)
}
