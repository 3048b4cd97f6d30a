//go:build full

// Package recovery tests a mesh after a failover, a restore or a lost stream, and the ways to deliver past events again.
package recovery

import (
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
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
