//go:build full

package consoletest

import (
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
)

func TestOverviewNamesAnOverdueEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	due, other := receipt(1, 0), meshtest.Event("billing")
	due.IdempotencyKey = "k"
	due.NotBefore = time.Now().Add(-time.Hour)
	other.IdempotencyKey = "k"
	id := env.Write(due)[0].Row.ID
	env.Write(other)
	b := newTab(t, serve(t, env).base, desk)
	b.open("/")
	b.sees("Scheduled events for mail are overdue")
	b.sees(id)
}
