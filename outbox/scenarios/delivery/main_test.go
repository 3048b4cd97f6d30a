//go:build full

// Package delivery tests the relay between Postgres and NATS: order, leases, backpressure, scheduled events, poolers,
// and purging.
package delivery

import (
	"testing"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/outbox/internal/testkit/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m) }

// Short names for the helpers that most tests use.
var (
	connect        = fixture.Connect
	exec           = fixture.Exec
	requireNoError = fixture.RequireNoError
)

func scan[T any](t *testing.T, env *meshtest.Env, sql string, args ...any) T {
	t.Helper()
	return fixture.Scan[T](t, env, sql, args...)
}
