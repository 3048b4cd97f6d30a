//go:build full

package doctor_test

import (
	"fmt"
	"strings"
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRelayThatMayNotCopyIsNamedOnceThereIsATap(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()()
	role := "relay_" + p.Pool.Config().ConnConfig.Database
	p.exec(fmt.Sprintf(`create role %s; grant select, update, delete on mesh.outbox to %[1]s; grant select, update, delete on mesh.tap to %[1]s`, role))
	defer p.exec(fmt.Sprintf(`drop owned by %s; drop role %[1]s`, role))
	check := "postgres.grants " + role
	if _, by := examine(t, p.cfg); by[check].Level != "" {
		t.Errorf("without a tap: %+v", by[check])
	}
	if err := engine.Of(p.NewMesh()).Place(t.Context(), mesh.Tap("stats", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed))); err != nil {
		t.Fatal(err)
	}
	_, by := examine(t, p.cfg)
	expect(t, by, check, doctor.Warning, "lacks insert on outbox, insert on tap, select on topic_event,")
}

func TestCopiesOfATapThatNATSHasLostAreNotToBeSkipped(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	m := p.NewMesh()
	if err := engine.Of(m).Place(t.Context(), mesh.Tap("stats", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed))); err != nil {
		t.Fatal(err)
	}
	if err := m.JetStream().DeleteConsumer(t.Context(), m.Names.EventsStream(), m.Names.OwnerDurable("stats")); err != nil {
		t.Fatal(err)
	}
	const check = "outbox.waiting stats-on-orders"
	_, by := examineUntil(t, p.cfg, "a copy to wait", func(by map[string]doctor.Finding) bool {
		p.Write(meshtest.Event("orders"))
		return by[check].Level != ""
	})
	if !strings.Contains(by[check].Advice, "`jetmesh subs rm stats") {
		t.Errorf("got advice %q, want jetmesh subs rm", by[check].Advice)
	}
}

func TestTapOfATopicsSubscriberIsNotToldToSubscribe(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	p.register("mail", 0, subscribers.Topic{})
	p.Handle(mesh.Handle(mesh.RawRoute("mail", "order.placed"), succeed))
	p.exec(publishedAnHourAgo)
	p.AwaitCount(outbox.StatusDispatched, 1)
	tap := mesh.Tap("stats", mesh.Handle(mesh.RawRoute("mail", "order.placed"), succeed))
	tap.Start.New = true
	p.Handle(tap, mesh.Handle(mesh.RawRoute("sms", "order.placed"), succeed))
	_, by := examineUntil(t, p.cfg, "the process to be listed", func(by map[string]doctor.Finding) bool { return by["topics.unsubscribed sms"].Level != "" })
	expectTopicFindings(t, by, 1)
}
