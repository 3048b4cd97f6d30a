//go:build full

package doctor_test

import (
	"context"
	"errors"
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestHeldEventsAreReported(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	sub := mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("the bank is down"))
	})
	p.Handle(sub)
	p.Relay(outbox.RelayConfig{})
	e := meshtest.Event("ledger")
	written := p.Write(e, e)
	head, follower := written[0].Row.ID, written[1].Row.ID
	p.AwaitStatus(head, outbox.StatusFailed)
	meshtest.Await(t, "a held event", func() bool { row, _ := p.Row(follower); return row.Held })
	_, by := examine(t, p.cfg)
	expect(t, by, "outbox.held ledger", doctor.Warning, "behind event "+head)
}
