//go:build full

package delivery

import (
	"errors"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestScrapeAsHandlerCausesNoPermissionError(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	roles.As(env, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	h.Set(mesh.Permanent(errors.New("no")))
	m, _ := roles.As(env, mesh.RoleHandler).Handle(h.On("orders"))
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusFailed)
	meshtest.Await(t, "the dead letter to be counted", func() bool {
		return promtest.Gather(t, engine.Of(m).Collector())[`jetmesh_dead_letter_depth{subscription="orders"}`] == 1
	})
	roles.Settle(m.Conn())
	if err := m.Conn().LastError(); err != nil || len(roles.Denied()) > 0 {
		t.Errorf("%v, denied: %q", err, roles.Denied())
	}
}
