//go:build full

package main

import (
	"bufio"
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// The relay in a process of its own, the handler in this one; killed in the middle, another one
// takes over and every event is handled.
func TestServeRelaysAndIsTakenOverAfterAKill(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	url := pool.Config().ConnString()
	server := natstest.Child(t)
	serve := func() *exec.Cmd {
		t.Helper()
		cmd, out := clitest.StartServe(t, url, server.URL(), "--log-level", "error")
		lines := bufio.NewScanner(out)
		for lines.Scan() {
			if strings.Contains(lines.Text(), "ready") {
				return cmd
			}
		}
		t.Fatal("serve ended before it was ready")
		return nil
	}
	first := serve()
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.WithPool(t, pool)
	env.NC = nc
	handled := make(chan string, 1000)
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		handled <- d.ID
		return nil
	}))
	serve() // waits for the first to end
	want := map[string]bool{}
	for i := range 200 {
		want[env.Write(meshtest.Event("orders"))[0].Row.ID] = true
		if i == 100 {
			first.Process.Kill()
		}
	}
	for len(want) > 0 {
		delete(want, <-handled)
	}
	env.AwaitCount(outbox.StatusDispatched, 200)
}

// prepare makes what jetmesh serve finds in production: a user for each role, streams, a migrated database.
func prepare(t *testing.T) (*meshtest.Roles, *pgxpool.Pool) {
	t.Helper()
	roles := meshtest.StartRoles(t)
	if code := runHere(t.Context(), t, []string{"topology", "apply", "--nats-url", roles.URL(mesh.RoleAdmin), "--log-level", "error"}, new(output), new(output)); code != exitOK {
		t.Fatalf("want exit code 0, got exit code %d", code)
	}
	return roles, pgtest.Pool(t, meshtest.Migrate)
}

// A command that is written in a transaction comes to its executor by way of jetmesh serve: as one process with a user for each
// of its roles.
func TestServeBridgesCommands(t *testing.T) {
	t.Parallel()
	roles, pool := prepare(t)
	ctx, end := context.WithCancel(t.Context())
	var stdout, stderr output
	ended := make(chan int, 1)
	go func() {
		ended <- runHere(ctx, t, []string{"serve", "--nats-url", roles.URL(mesh.RoleRelay), "--commands-nats-url", roles.URL(mesh.RoleHandler),
			"--database-url", pool.Config().ConnString(), "--log-level", "error"}, &stdout, &stderr)
	}()
	m, err := mesh.New(roles.Connect(mesh.RoleHandler), mesh.Config{Logger: meshtest.Logger(t)})
	if err != nil {
		t.Fatal(err)
	}
	env := meshtest.WithPool(t, pool)
	executed := make(chan string, 10)
	x := command.NewExecutor(m, command.ExecutorConfig{Logger: meshtest.Logger(t)})
	x.Handle(command.OnRaw("payment", "payment.refund", func(_ context.Context, d command.Delivery[[]byte]) error {
		executed <- d.ID
		return nil
	}))
	env.Run("executor", x.Run)
	var written command.Enqueued
	err = pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) (err error) {
		written, err = command.Write(t.Context(), outbox.New(nil), tx, command.Command{Consumer: "payment", Type: "payment.refund", AggregateType: "order", AggregateID: "O-1", Payload: []byte("{}")})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	select {
	case id := <-executed:
		if id != written.Command.ID {
			t.Errorf("%s was executed, not %s", id, written.Command.ID)
		}
	case code := <-ended:
		t.Fatalf("serve ended with %d: %s", code, stderr.String())
	}
	env.AwaitStatus(written.Command.ID, outbox.StatusDispatched)
	end()
	if code := <-ended; code != exitOK || !strings.Contains(stdout.String(), "ready") || len(roles.Denied()) != 0 {
		t.Errorf("exit code %d, denied %q: %s%s", code, roles.Denied(), stdout.String(), stderr.String())
	}
}

// Of the two roles by default the relay's user can have but one; whoever waits for both to be ready waits for ever.
func TestServeIsReadyAsTheRelayAlone(t *testing.T) {
	t.Parallel()
	roles, pool := prepare(t)
	ctx, end := context.WithCancel(t.Context())
	var stdout, stderr output
	ended := make(chan int, 1)
	go func() {
		ended <- runHere(ctx, t, []string{"serve", "--nats-url", roles.URL(mesh.RoleRelay), "--database-url", pool.Config().ConnString(), "--log-level", "error"}, &stdout, &stderr)
	}()
	meshtest.Await(t, "serve to be ready", func() bool { return strings.Contains(stdout.String(), "jetmesh serve: ready") })
	end()
	if code := <-ended; code != exitOK {
		t.Errorf("want exit code 0, got exit code %d: %s", code, stderr.String())
	}
}

func TestServeRefusesUnknownRoles(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	var stdout, stderr output
	code := runHere(t.Context(), t, []string{"serve", "--roles", "relay,commandos", "--nats-url", "nats://127.0.0.1:1", "--database-url", pool.Config().ConnString()}, &stdout, &stderr)
	if code != exitUsage || !strings.Contains(stderr.String(), `--roles must be a comma-separated list of relay, commands, saga, webhook and admin, not "commandos"`) {
		t.Errorf("want exit code 2 with the list of roles, got exit code %d: %s", code, stderr.String())
	}
}
