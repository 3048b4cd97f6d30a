//go:build full

package consoletest

import (
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEventWithoutAnOwnerIsNotShownAsHandled(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var mail mailServer
	mail.back.Store(true)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Tap("archive", mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), mail.send)))
	id := env.Write(receipt(1, 0))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatched)

	b := newTab(t, serve(t, env).base, desk)
	b.open("/events")
	b.sees("taps only")
	b.open("/events/" + id)
	b.sees("No owner has handled this event")
	b.sees("Delivered to taps only")
	b.gone("Handled by mail")
}
