//go:build full

// Package delivery tests the relay between Postgres and NATS: order, leases, backpressure, scheduled events, poolers,
// and purging.
package delivery

import (
	"fmt"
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

// awaitRows waits until exactly n rows of a consumer have a status.
func awaitRows(t *testing.T, env *meshtest.Env, consumer, status string, n int) {
	t.Helper()
	meshtest.Await(t, fmt.Sprintf("%d events of %s to be %s", n, consumer, status), func() bool {
		return scan[int](t, env, `select count(*) from mesh.outbox where consumer = $1 and status = $2`, consumer, status) == n
	})
}
