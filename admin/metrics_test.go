//go:build full

package admin_test

import (
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

func TestMetricsTellOfCommandsThatWaitForAPerson(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	d := openDesk(t, env)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	promtest.Await(t, d.admin.Collector(), map[string]float64{
		"jetmesh_exhausted_commands": 0,
		// Counters are there before the first of their requests and notifications.
		`jetmesh_admin_requests_total{operation="replayEvent",status="200"}`: 0,
		`jetmesh_admin_requests_total{operation="replayEvent",status="500"}`: 0,
		`jetmesh_notifications_total{outcome="dropped",sink="email"}`:        0,
	})
	commands := command.Commands{Mesh: m}
	var ids []string
	for _, retries := range []int{mesh.NoRetries, mesh.NoRetries, 5} {
		e, err := commands.Enqueue(t.Context(), command.Command{Consumer: "pay", Type: "refund", AggregateType: "order", AggregateID: "1", MaxRetries: retries, Payload: []byte(`{}`)})
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := commands.Fail(t.Context(), e.Command.ID, command.Action{}); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, e.Command.ID)
	}
	promtest.Await(t, d.admin.Collector(), map[string]float64{"jetmesh_exhausted_commands": 2})
	if _, _, err := commands.Skip(t.Context(), ids[0], command.Action{}); err != nil {
		t.Fatal(err)
	}
	promtest.Await(t, d.admin.Collector(), map[string]float64{"jetmesh_exhausted_commands": 1})
}
