//go:build full

package doctor_test

import (
	"slices"
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/testkit/meshtest"
)

func TestSkippedEventThatRanIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	succeeded := func(consumer, skipped, started string) string {
		id := p.Write(meshtest.Event(consumer))[0].Row.ID
		p.exec(`update mesh.outbox set status = 'skipped', tracked_status = 'skipped', generation = 1, settled_at = now() - interval '` + skipped + `' where id = '` + id + `'`)
		p.exec(`insert into mesh.outbox_attempt values ('` + id + `', 0, 1, 'p', now() - interval '` + started + `', 1, '', '')`)
		return id
	}
	id := succeeded("orders", "1 hour", "1 minute")
	succeeded("running", "1 hour", "61 minutes")
	succeeded("old", "3 days", "2 days")
	_, by := examine(t, p.cfg)
	expect(t, by, "outbox.skipped orders", doctor.Warning, id)
	for _, consumer := range []string{"running", "old"} {
		if f, found := by["outbox.skipped "+consumer]; found {
			t.Errorf("got %+v, want no finding", f)
		}
	}
	found := doctor.Outages(t.Context(), p.cfg).Findings
	if !slices.ContainsFunc(found, func(f doctor.Finding) bool { return f.Check == "outbox.skipped" }) {
		t.Errorf("the overview gets %+v, want outbox.skipped", found)
	}
}
