//go:build soak

package outbox_test

import (
	"testing"

	"jetmesh/internal/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSoakEventLeavesAProcessWhosePoolStaysExhausted(t *testing.T) {
	t.Parallel()
	env := effects(t)
	env.Relay(outbox.RelayConfig{})
	pool := poolOf(t, env, 1)
	takeConn(t, pool)
	log, _, _ := handleLogged(env, outbox.OnceRaw(pool, "orders", mesh.AnyType, effect))
	env.Write(meshtest.Event("orders"))
	awaitExhausted(t, log)
	env.Handle(outbox.OnceRaw(env.Pool, "orders", mesh.AnyType, effect))
	requireFirstAttempts(t, env, 1)
}
