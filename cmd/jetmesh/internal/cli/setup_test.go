//go:build full

package cli

import (
	"context"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// emptyServers have the users of the install page, and neither tables nor streams.
type emptyServers struct {
	*clitest.SecuredDatabase
	t       *testing.T
	roles   *meshtest.Roles
	service string // the service's Postgres user
}

// newEmptyServers sets the variables of jetmesh.env.
func newEmptyServers(t *testing.T) emptyServers {
	d := clitest.NewSecuredDatabase(t)
	e := emptyServers{d, t, meshtest.StartRoles(t), "app_" + d.Pool.Config().ConnConfig.Database}
	setVariable(t, "JETMESH_DATABASE_URL", d.URL("relay"))
	setVariable(t, "JETMESH_NATS_URL", e.roles.URL(mesh.RoleRelay))
	setVariable(t, "JETMESH_ADMIN_NATS_URL", e.roles.URL(mesh.RoleAdmin))
	return e
}

func (e emptyServers) expect(wantCode int, command string, parts ...string) {
	e.t.Helper()
	code, out, errs := runCommand(e.t, strings.Fields(command)...)
	if code != wantCode {
		e.t.Fatalf("%s: exit code %d, want %d\n%s%s", command, code, wantCode, out, errs)
	}
	for _, part := range parts {
		if !strings.Contains(out+errs, part) {
			e.t.Errorf("%s: %q is missing in\n%s%s", command, part, out, errs)
		}
	}
}

func (e emptyServers) expectServiceMayPublish() {
	e.t.Helper()
	var may bool
	err := e.Pool.QueryRow(e.t.Context(), `select has_table_privilege($1::text, 'mesh.topic_event', 'insert')`, e.service).Scan(&may)
	if err != nil || !may {
		e.t.Errorf("the service may not publish: %v", err)
	}
}

func TestSetupSaysWhatItChangedAndWhatComesNext(t *testing.T) {
	t.Parallel()
	e := newEmptyServers(t)
	setup := "setup --total-bytes 268435456 --grant service=" + e.service
	e.expect(exitOK, setup, "Tables:  created", "Grants:  given to "+e.service, "Streams: 15 created, 0 unchanged", "jetmesh serve --roles relay,admin")
	e.expectServiceMayPublish()
	e.expect(exitOK, setup, "Tables:  unchanged", "Grants:  unchanged", "Streams: 0 created, 15 unchanged", "jetmesh serve --roles relay,admin")

	e.Exec(`drop index mesh.outbox_kind; revoke insert on mesh.topic_event from ` + e.service)
	setVariable(t, "JETMESH_GRANT", "service="+e.service)
	e.expect(exitOK, "setup", "Tables:  built outbox_kind", "Grants:  given to")
	e.expectServiceMayPublish()
	e.expect(exitFailure, "setup --max-bytes 1000000000", "differs", "MESH_EVENTS", "jetmesh topology apply --change")

	clitest.ServeHere(t, meshtest.WithPool(t, e.Pool), "--nats-url", e.roles.URL(mesh.RoleRelay), "--database-url", e.URL("relay")).Await("/readyz", 200, "ready")
	meshtest.Await(t, "setup to see the relay", func() bool {
		_, out, _ := runCommand(t, "setup")
		return strings.Contains(out, "a relay is running")
	})
}

//test:slow
func TestSetupDryRunListsTheChangesAndMakesNone(t *testing.T) {
	t.Parallel()
	e := newEmptyServers(t)
	setup := "setup --total-bytes 268435456 --grant service=" + e.service
	for range 2 {
		e.expect(exitOK, setup+" --dry-run", "Tables:  would create", "Grants:  would give "+e.service, "would create 15 streams", "Nothing was changed.")
	}
	e.expect(exitOK, setup, "Tables:  created", "Streams: 15 created")

	e.Exec(`drop index mesh.outbox_kind`)
	e.expect(exitOK, "setup --dry-run --max-bytes 1000000000", "would stay at version", "would build outbox_kind",
		"none is missing", "MESH_EVENTS differs")
	e.expect(exitOK, "setup", "Tables:  built outbox_kind", "Streams: 0 created, 15 unchanged")
}

// A team may deploy its handlers while setup runs.
func TestSetupUpgradesTheStoreBesideHandlersOfThisRelease(t *testing.T) {
	t.Parallel()
	e := newEmptyServers(t)
	e.expect(exitOK, "setup --total-bytes 268435456")
	env := meshtest.WithPool(t, e.Pool)
	env.NC = e.roles.Connect(mesh.RoleHandler)
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	engine := engine.Of(must(mesh.New(e.roles.Connect(mesh.RoleAdmin), mesh.Config{}))(t))
	meshtest.Await(t, "the process to be listed", func() bool { return len(must(engine.Registry.Processes(t.Context()))(t)) > 0 })
	if err := engine.Bus.JS.SetStreamFields(t.Context(), "KV_mesh-floors", map[string]any{"metadata": nil}); err != nil {
		t.Fatal(err)
	}

	e.expect(exitOK, "setup --dry-run", "would upgrade the data in NATS from version 0")
	e.expect(exitOK, "setup")
	if _, out, _ := runCommand(t, "setup", "--dry-run"); strings.Contains(out, "would upgrade") {
		t.Errorf("the store was not upgraded:\n%s", out)
	}
}

//test:slow
func TestSetupNamesAWrongSetting(t *testing.T) {
	t.Parallel()
	e := newEmptyServers(t)
	for _, value := range []string{"shop", "owner=shop", "service=", "service=public"} {
		e.expect(exitUsage, "setup --grant "+value, "--grant must be a kind and a Postgres user, like service=shop")
	}
	setVariable(t, "JETMESH_NATS_URL", "")
	setVariable(t, "JETMESH_ADMIN_NATS_URL", "")
	e.expect(exitUsage, "setup", "which NATS?")
	e.expect(exitFailure, "migrate validate") // nothing was created so far

	setVariable(t, "JETMESH_ADMIN_NATS_URL", e.roles.URL(mesh.RoleAdmin))
	e.expect(exitFailure, "setup --grant service=nobody", "--grant service=nobody: nothing was granted", "run `jetmesh setup` again")
	e.expect(exitFailure, "setup --nats-url "+e.roles.URL(mesh.RoleRelay), "may not create")
	e.expect(exitOK, "setup --total-bytes 268435456", "add --grant service=USER", "15 created")
}

func TestSetupFromSeveralProcessesAtOnce(t *testing.T) {
	t.Parallel()
	for name, version := range map[string]int{"no schema": 0, "the schema of 0.7": 45} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEmptyServers(t)
			want := "Tables:  created"
			if version > 0 {
				conn := must(pgx.Connect(t.Context(), e.URL("relay")))(t)
				defer conn.Close(t.Context())
				e.expect(exitOK, "migrate up")
				if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn, version, false); err != nil {
					t.Fatal(err)
				}
				want = "from version 45 to"
			}
			operator := clitest.Operator{T: t, Path: clitest.Program(t), Env: clitest.VariablesOf(t)}
			for _, want := range []string{want, "Tables:  unchanged"} { // the second time, no migration spreads them out
				outputs := make([]string, 5)
				var all sync.WaitGroup
				for i := range outputs {
					all.Go(func() {
						outputs[i] = operator.Expect(exitOK, "Next:", "", "setup", "--total-bytes", "268435456", "--grant", "service="+e.service)
					})
				}
				all.Wait()
				if !strings.Contains(strings.Join(outputs, ""), want) {
					t.Errorf("no process says %q: %q", want, outputs)
				}
			}
			e.expectServiceMayPublish()
			e.expect(exitOK, "migrate validate", "at this program's version")
			e.expect(exitOK, "setup", "Streams: 0 created, 15 unchanged")
		})
	}
}

func TestGrantsWaitForEachOther(t *testing.T) {
	t.Parallel()
	e := newEmptyServers(t)
	e.expect(exitOK, "migrate up")
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if code, _, errs := runCommand(t, "migrate", "grants", "service", e.service, "--apply"); code != exitOK {
				t.Errorf("exit code %d: %s", code, errs)
			}
		})
	}
	all.Wait()
}

//test:slow
func TestOperatorsUseTheAdminURLInPlaceOfTheRelays(t *testing.T) {
	t.Parallel()
	e := newEmptyServers(t)
	const create = "token create --name ann --permission *"
	denied := func(why, command string) {
		t.Helper()
		code, _, errs := runCommand(t, strings.Fields(command)...)
		if code == exitOK || !strings.Contains(errs, "needs the admin user") {
			t.Errorf("%s: exit code %d, and no denial: %s", why, code, errs)
		}
	}
	e.expect(exitOK, "migrate up")
	e.expect(exitOK, "topology apply --total-bytes 268435456", "created")
	e.expect(exitOK, create, "mesh_")
	e.expect(exitOK, "recover --dry-run", "Nothing to repair")
	if _, out, _ := runCommand(t, "doctor"); !strings.Contains(out, "nats.permissions") || strings.Contains(out, "may not") {
		t.Errorf("doctor lacks a permission:\n%s", out)
	}

	denied("a typed URL", "token ls --nats-url "+e.roles.URL(mesh.RoleRelay))
	setVariable(t, "JETMESH_NATS_URL", e.roles.URL(mesh.RoleHandler))
	denied("another user", "token ls")
	setVariable(t, "JETMESH_NATS_URL", e.roles.URL(mesh.RoleRelay))
	setVariable(t, "JETMESH_ADMIN_NATS_URL", meshtest.StartRoles(t).URL(mesh.RoleAdmin))
	denied("the admin of another server", "token ls")

	wrong := must(url.Parse(e.roles.URL(mesh.RoleAdmin)))(t)
	wrong.User = url.UserPassword("admin", "wrong")
	setVariable(t, "JETMESH_ADMIN_NATS_URL", wrong.String())
	e.expect(exitFailure, "token ls", "does not accept the user", "JETMESH_ADMIN_NATS_URL")
	setVariable(t, "JETMESH_NATS_URL", e.roles.URL(mesh.RoleAdmin))
	e.expect(exitOK, "token ls", "ann")
}

//test:slow
func TestSetupAtOnceOnACluster(t *testing.T) {
	t.Parallel()
	e := newEmptyServers(t)
	setVariable(t, "JETMESH_ADMIN_NATS_URL", natstest.Cluster(t).URL())
	setup := "setup --replicas 3 --total-bytes 268435456"
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() {
			if code, out, errs := runCommand(t, strings.Fields(setup)...); code != exitOK {
				t.Errorf("exit code %d: %s%s", code, out, errs)
			}
		})
	}
	all.Wait()
	e.expect(exitOK, setup, "Streams: 0 created, 15 unchanged")
}
