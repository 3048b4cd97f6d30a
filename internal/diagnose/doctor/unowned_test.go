//go:build full

package doctor_test

import (
	"strings"
	"testing"
	"time"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestUnownedEventsAreReported(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.cfg.Unpublished = time.Nanosecond
	m, _ := p.Handle(mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed)))
	stop := p.serve()
	p.Write(meshtest.Event("orders"), meshtest.Event("orders"))
	p.AwaitCount(outbox.StatusDispatched, 4) // with the tap's copies
	const check = "outbox.unowned orders"
	_, by := examine(t, p.cfg)
	expect(t, by, check, doctor.OK, "2 events went to taps only")

	stop()
	owner := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed)
	if err := engine.Of(m).Place(t.Context(), owner); err != nil {
		t.Fatal(err)
	}
	_, by = examine(t, p.cfg)
	if f := expect(t, by, check, doctor.Warning, "handover to orders"); !strings.Contains(f.Advice, "a relay must be active") {
		t.Errorf("got advice %q, want it to ask for a relay", f.Advice)
	}

	p.serve()
	examineUntil(t, p.cfg, "the handover", func(by map[string]doctor.Finding) bool { return by[check].Found == "" })
}
