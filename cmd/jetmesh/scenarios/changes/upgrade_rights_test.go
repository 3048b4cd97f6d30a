//go:build full

package changes

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// grantsOfTheFirstRelease are those that its docs/operations.md names. They stay as they are.
const grantsOfTheFirstRelease = `
grant usage on schema mesh to app;
grant select on mesh.meta to app;
grant select, insert on mesh.outbox to app;
grant insert on mesh.inbox to app;
grant select, insert, update on mesh.saga, mesh.saga_step to app;
grant select, insert on mesh.barrier to app;
grant delete on mesh.saga, mesh.saga_step, mesh.barrier to app;
grant usage on schema mesh to watcher; grant select on all tables in schema mesh to watcher; grant pg_monitor to watcher;`

func TestUsersWithoutRightsOnTheQueuesAreToldSo(t *testing.T) {
	t.Parallel()
	code, out, errs := runCommand(t, "topology", "apply", "--nats-url", meshtest.StartOutdatedRoles(t).URL(mesh.RoleAdmin))
	for _, want := range []string{"may not publish to $JS.API.STREAM.INFO.MESH_HOOKS", "jetmesh topology permissions"} {
		if code != exitFailure || !strings.Contains(out+errs, want) {
			t.Errorf("exit code %d, want 1 and %q\n%s%s", code, want, out, errs)
		}
	}
}

// A mesh that release 0.1 installed, with its users of NATS and Postgres as they were, does its whole work by this
// program; also when a later release has migrated the schema already.
func TestUsersOfTheFirstReleaseNeedNoNewRights(t *testing.T) {
	t.Parallel()
	roles, db := meshtest.StartFirstReleaseRoles(t), clitest.NewSecuredDatabase(t)
	expect := func(want string, args ...string) {
		t.Helper()
		if code, out, errs := runCommand(t, append(args, "--log-level", "error")...); code != exitOK || !strings.Contains(out, want) {
			t.Fatalf("%v: exit code %d, want 0 and %q\n%s%s", args, code, want, out, errs)
		}
	}
	expect("MESH_EVENTS", "topology", "apply", "--nats-url", roles.URL(mesh.RoleAdmin))
	expect("saga", "migrate", "up", "--database-url", db.URL("relay"))
	db.Exec(`drop table mesh.schema_addition`) // release 0.1 has none
	db.Exec(grantsOfTheFirstRelease)
	expect("saga", "migrate", "up", "--database-url", db.Pool.Config().ConnString()) // by a superuser this time
	owner, err := pgx.Connect(t.Context(), db.URL("relay"))
	if err != nil {
		t.Fatal(err)
	}
	defer owner.Close(context.Background())
	if _, err := owner.Exec(t.Context(), `insert into mesh.schema_addition (version, name, checksum, oldest_program) values (1000, 'later', 'x', 3)`); err != nil {
		t.Fatal(err)
	}
	expect("is at version 1000, newer than this program, which can use it", "migrate", "validate", "--database-url", db.URL("watcher"))
	expect("later", "migrate", "status", "--database-url", db.URL("watcher"))

	ctx, end := context.WithCancel(t.Context())
	var stdout, stderr output
	ended := make(chan int, 1)
	go func() {
		ended <- runHere(ctx, t, []string{"serve", "--roles", "relay,commands,saga,webhook,admin", "--database-url", db.URL("relay"), "--nats-url", roles.URL(mesh.RoleRelay),
			"--commands-nats-url", roles.URL(mesh.RoleHandler), "--webhook-nats-url", roles.URL(mesh.RoleWebhook), "--admin-nats-url", roles.URL(mesh.RoleAdmin),
			"--admin-listen", "127.0.0.1:0", "--listen", "127.0.0.1:0", "--log-level", "error"}, &stdout, &stderr)
	}()
	meshtest.Await(t, "jetmesh serve to be ready or to end", func() bool { return strings.Contains(stdout.String(), "serve: ready") || len(ended) > 0 })
	if len(ended) > 0 {
		t.Fatalf("it ended: %s%s", stdout.String(), stderr.String())
	}
	_, base, _ := strings.Cut(stdout.String(), "metrics at ")
	base, _, _ = strings.Cut(base, "/metrics")
	(&clitest.Monitored{T: t, Base: base}).Await("/readyz", 200, "ready")

	app, err := pgxpool.New(t.Context(), db.URL("app"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(app.Close)
	service := meshtest.WithPool(t, app)
	service.NC = roles.Connect(mesh.RoleHandler)
	_, stop := service.Handle(outbox.Handle(outbox.New(app), mesh.RawRoute("orders", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	id := service.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.WithPool(t, db.Pool).AwaitStatus(id, outbox.StatusDispatched)
	if code, out, errs := clitest.DoctorWithRelay(t, "--database-url", db.URL("watcher"), "--nats-url", roles.URL(mesh.RoleAdmin)); code != exitOK ||
		!strings.Contains(out, "schema mesh is at version 1000; this program knows") {
		t.Fatalf("doctor: code %d\n%s%s", code, out, errs)
	}
	stop()
	end()
	if code := <-ended; code != exitOK || len(roles.Denied()) > 0 {
		t.Errorf("exit code %d, denied %q: %s%s", code, roles.Denied(), stdout.String(), stderr.String())
	}
}
