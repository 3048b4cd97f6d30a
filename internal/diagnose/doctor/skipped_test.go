//go:build full

package doctor_test

import (
	"slices"
	"testing"
	"time"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestSkippedEventThatRanIsNamed(t *testing.T) {
	t.Parallel()
	for name, skew := range map[string]time.Duration{"equal clocks": 0, "Postgres ahead": time.Minute, "Postgres behind": -time.Minute} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			faketime.Run(t, meshtest.Migrate, func(t *testing.T) { nameSkippedEvent(t, skew) })
		})
	}
}

func nameSkippedEvent(t *testing.T, skew time.Duration) {
	pool := faketime.SkewedPool(t, skew)
	p := &patient{Env: meshtest.WithPool(t, pool), t: t, cfg: doctor.Config{Pool: pool.Config()}}
	succeeded := func(consumer, skippedAgo string, startedAgo time.Duration) string {
		id := p.Write(meshtest.Event(consumer))[0].Row.ID
		started := time.Now().Add(-startedAgo).Format(time.RFC3339Nano)
		p.exec(`update mesh.outbox set status = 'skipped', tracked_status = 'skipped', generation = 1, settled_at = now() - interval '` + skippedAgo + `' where id = '` + id + `'`)
		p.exec(`insert into mesh.outbox_attempt values ('` + id + `', 0, 1, 'p', '` + started + `', 1, '', '')`)
		return id
	}
	id := succeeded("orders", "1 minute", 50*time.Second)
	succeeded("running", "1 minute", 61*time.Second)
	succeeded("old", "3 days", 48*time.Hour)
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
