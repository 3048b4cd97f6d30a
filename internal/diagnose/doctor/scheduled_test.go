//go:build full

package doctor_test

import (
	"context"
	"strings"
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestOverdueScheduledEventIsReported(t *testing.T) {
	t.Parallel()
	p := postgresPatient(t)
	p.exec(`select mesh.schedule(now() + interval '1 day', 'mail', 'cart.abandoned', 'cart', '42', '{}')`)
	if _, by := examine(t, p.cfg); by["outbox.scheduled"].Found != "" {
		t.Errorf("got %+v, want no finding before the event is due", by["outbox.scheduled"])
	}
	p.exec(`update mesh.scheduled set not_before = now() - interval '1 hour'`)
	_, by := examine(t, p.cfg)
	expect(t, by, "outbox.scheduled", doctor.Warning, "due for 1h")
}

func TestBlockedScheduledEventsAreNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	const taken, held = "00000000-0000-7000-8000-000000000001", "00000000-0000-7000-8000-000000000002"
	p.exec(`select mesh.schedule(now() - interval '1 second', 'mail', 'cart.abandoned', 'cart', '42', '{}', 'taken', id => '` + taken + `');
		select mesh.schedule(now() - interval '1 hour', 'mail', 'cart.abandoned', 'cart', '43', '{}', 'held', id => '` + held + `');
		select mesh.write('billing', 'cart.paid', 'cart', '42', '{}', 'taken')`)
	_, by := examine(t, p.cfg)
	expect(t, by, "outbox.scheduled", doctor.Warning, taken)

	tx, err := p.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background())
	if _, err := tx.Exec(t.Context(), `select mesh.write('mail', 'cart.abandoned', 'cart', '43', '{}', 'held')`); err != nil {
		t.Fatal(err)
	}
	p.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to try both", func() (tried bool) {
		return p.Pool.QueryRow(t.Context(), `select count(blocked_by) = 2 from mesh.scheduled`).Scan(&tried) == nil && tried
	})
	_, by = examine(t, p.cfg)
	expect(t, by, "outbox.scheduled", doctor.Warning, "(cart.paid for billing)")
	f := expect(t, by, "outbox.scheduled", doctor.Warning, held+" (cart.abandoned for mail) has been due for 1h")
	if !strings.Contains(f.Found, "an open transaction") || strings.Contains(f.Found, "relay") {
		t.Errorf("got %q, want an open transaction as the reason, not the relay", f.Found)
	}
}
