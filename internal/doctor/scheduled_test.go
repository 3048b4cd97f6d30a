package doctor_test

import (
	"testing"

	"jetmesh/internal/doctor"
)

func TestOverdueScheduledEventIsReported(t *testing.T) {
	t.Parallel()
	p := postgresPatient(t)
	p.exec(`select mesh.schedule(now() + interval '1 day', 'mail', 'cart.abandoned', 'cart', '42', '{}')`)
	if _, by := examine(t, p.cfg); by["outbox.scheduled"].Found != "" {
		t.Errorf("before its time: %+v", by["outbox.scheduled"])
	}
	p.exec(`update mesh.scheduled set not_before = now() - interval '1 hour'`)
	_, by := examine(t, p.cfg)
	expect(t, by, "outbox.scheduled", doctor.Warning, "due for 1h")
}
