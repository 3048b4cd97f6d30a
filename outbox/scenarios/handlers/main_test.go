//go:build full

// Package handlers tests what handlers are promised: one effect for each event, batches, limits, retries, and replays.
package handlers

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
