//go:build full

package admin_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

func TestCommandsThatKeepFailingAreReportedUntilTheySucceed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	var mended atomic.Bool
	x := command.NewExecutor(s.mesh(t), command.ExecutorConfig{RetryFor: 24 * time.Hour, Backoff: mesh.Backoff{Base: time.Millisecond, Cap: 50 * time.Millisecond}})
	x.Handle(command.OnRaw("bank", "refund", func(context.Context, command.Delivery[[]byte]) error {
		if mended.Load() {
			return nil
		}
		return errors.New("closed")
	}))
	env.Run("executor", x.Run)
	refund := command.Command{Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: "8", Payload: []byte("{}")}
	if _, err := (command.Commands{Mesh: s.admin.Service.Mesh}).Enqueue(t.Context(), refund); err != nil {
		t.Fatal(err)
	}
	shown := func() bool {
		return slices.ContainsFunc(answer[client.Overview](t, s.ask("GET", base+"/overview", "")).Causes, func(c client.Cause) bool {
			return c.ErrorCode == "commands_failing" && c.NeedsPerson && c.Error == "closed"
		})
	}

	meshtest.Await(t, "the overview to name the outage", shown)
	if f := examineMesh(t, env)["commands.failing bank"]; f.Level != doctor.Warning {
		t.Errorf("got %+v, want a warning", f)
	}
	promtest.Await(t, s.admin.Collector(), map[string]float64{"jetmesh_failing_commands": 1})
	mended.Store(true)
	meshtest.Await(t, "the overview to drop it", func() bool { return !shown() })
	if f, found := examineMesh(t, env)["commands.failing bank"]; found {
		t.Errorf("got %+v after the outage", f)
	}
}
