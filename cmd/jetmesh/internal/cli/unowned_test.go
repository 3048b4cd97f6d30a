//go:build full

package cli

import (
	"context"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestCommandsSayThatNoOwnerHandledAnEvent(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	o.Handle(mesh.Tap("audit", mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })))
	id := o.Write(meshtest.Event("mail"))[0].Row.ID
	o.AwaitStatus(id, outbox.StatusDispatched)
	o.expect(exitOK, "only taps have received it", "", "events show "+id)
	o.expect(exitOK, "no owner has handled it", "", "trace "+id)
	if pages := answers[client.EventPage](o, exitOK, "events ls --subscriber mail"); len(pages) != 1 || len(pages[0].Items) != 1 || !pages[0].Items[0].Unowned {
		t.Errorf("want one unowned event, got %+v", pages)
	}
}
