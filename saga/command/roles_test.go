//go:build full

package command_test

import (
	"errors"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// The handler's user executes commands and runs the bridge, the admin's operates, the relay's may do neither, and is told so.
func TestEachRoleDoesItsPartInCommands(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	log := meshtest.Logger(t)
	on := func(role mesh.Role) *mesh.Mesh {
		m, err := mesh.New(roles.Connect(role), mesh.Config{Logger: log})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	admin, handler, relay := on(mesh.RoleAdmin), on(mesh.RoleHandler), on(mesh.RoleRelay)
	if err := engine.Of(admin).Topology.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
		t.Fatal(err)
	}
	e := &env{t: t, log: log, m: admin, Commands: command.Commands{Mesh: admin}}
	db := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	r, err := outbox.NewRelay(db.Pool, relay, outbox.RelayConfig{Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	e.run("relay", r.Run)
	handler.Handle(command.Bridge(command.Commands{Mesh: handler}))
	e.run("bridge", engine.Of(handler).Run)
	e.run("sweeper", command.Sweeper{Mesh: on(mesh.RoleHandler), Interval: quick().SweepInterval, Logger: log}.Run)
	e.executeOn(on(mesh.RoleHandler), quick(), command.OnRaw("payment", mesh.AnyType, nothing))
	v := command.NewView(admin, log)
	e.run("view", v.Run)

	e.awaitCommand(e.enqueueTx(db, refund()).Command.ID)
	awaitEnds(t, db, 1, 0)
	other := refund()
	other.Consumer = "shipping"
	c := e.enqueue(other)
	for _, op := range operations {
		if _, _, err := op.do(e.Commands, t.Context(), c.ID, command.Action{By: "ada"}); err != nil && !errors.As(err, new(*command.StateError)) {
			t.Errorf("%s: got %v, want nil or a StateError", op.name, err)
		}
	}
	meshtest.Await(t, "the view to show both", func() bool {
		page, _, fresh, err := v.List(command.Filter{}, 50, "")
		return err == nil && !fresh.Stale && len(page) == 2
	})
	if denied := roles.Denied(); len(denied) != 0 {
		t.Fatalf("NATS denied %q, want nothing denied", denied)
	}

	denied := (*mesh.PermissionError)(nil)
	stranger := on(mesh.RoleRelay)
	if _, err := (command.Commands{Mesh: stranger}).Enqueue(t.Context(), refund()); !errors.As(err, &denied) || denied.User != "relay" {
		t.Errorf("enqueued as relay: %v", err)
	}
	x := command.NewExecutor(stranger, quick())
	x.Handle(command.OnRaw("payment", mesh.AnyType, nothing))
	if err := x.Run(t.Context()); !errors.As(err, &denied) || denied.Subject != "$JS.API.CONSUMER.INFO.MESH_COMMANDS.exec_payment" {
		t.Errorf("executed as relay: %v", err)
	}
}
