//go:build full

package doctor_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestHeldEventsAreReported(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	sub := mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("the bank is down"))
	})
	sub.Ordered, sub.HoldOnFailure = true, true
	m, _ := p.Handle(sub)
	_, stopRelay := p.Relay(outbox.RelayConfig{})
	e := meshtest.Event("ledger")
	written := p.Write(e, e)
	head, follower := written[0].Row.ID, written[1].Row.ID
	p.AwaitStatus(head, outbox.StatusFailed)
	meshtest.Await(t, "a held event", func() bool { row, _ := p.Row(follower); return row.Held })
	_, by := examine(t, p.cfg)
	expect(t, by, "outbox.held ledger", doctor.Warning, "behind event "+head)

	// What a relay before 0.3 makes of a returned event, and a process before 0.3.
	stopRelay()
	_, err := p.Pool.Exec(t.Context(), `update mesh.outbox
		set status = 'failed', tracked_status = 'redeliver', error_code = 'held', next_retry_at = now() where id = $1`, follower)
	old := roster.Process{Instance: "old-1", SeenAt: time.Now(), Subscriptions: []roster.SubscriptionInfo{{Name: "ledger"}}}
	if err = errors.Join(err, kv.Open(m.JetStream(), m.Names.FloorsBucket()).Set(t.Context(), floors.Process.Key("old-1"), old)); err != nil {
		t.Fatal(err)
	}
	_, by = examine(t, p.cfg)
	expect(t, by, "outbox.held ledger", doctor.Error, "a relay before 0.3")
	expect(t, by, "subscription.hold ledger", doctor.Error, "old-1")
}
