//go:build full

package schema_test

import (
	"context"
	"strings"
	"testing"

	"jetmesh/outbox"
)

// newRole creates a role that may create schemas.
func (d database) newRole(prefix string) string {
	name := d.conn.Conn().Config().Database
	role := prefix + "_" + name
	d.exec(`create role ` + role + `; grant create on database ` + name + ` to ` + role)
	d.t.Cleanup(func() {
		_, err := d.conn.Exec(context.Background(), `reset role; drop owned by `+role+` cascade; drop role `+role)
		must(d.t, err)
	})
	return role
}

// forEachWriter executes the text of an SQL expression for each form f of write(), publish() and schedule().
func (d database) forEachWriter(expression string) {
	d.t.Helper()
	d.exec(`do $$ declare f regprocedure; begin
		for f in select oid from pg_proc where pronamespace = 'mesh'::regnamespace and proname in ('write', 'publish', 'schedule') loop
			execute ` + expression + `;
		end loop;
	end $$`)
}

// reformat changes a function so that migration 37 does not find its place.
const reformat = `replace(pg_get_functiondef(f), 'return jsonb_build_object', 'RETURN jsonb_build_object')`

func TestRestatingMendsBodiesAndKeepsEverythingElse(t *testing.T) {
	t.Parallel()
	d := emptyDatabase(t)
	d.install(lastPatch)
	all := source(t).Migrations
	patch, restate := all[lastPatch-1], all[lastPatch]
	owner := d.newRole("owner")
	d.exec(`grant usage on schema mesh to ` + owner + `; grant all on all tables in schema mesh to ` + owner)
	d.forEachWriter(`format('alter function %1$s owner to ` + owner + `;
		alter function %1$s security definer cost 7 set search_path = pg_catalog, "$user" set jetmesh.notify = off;
		revoke all on function %1$s from public;
		grant execute on function %1$s to ` + d.newRole("writer") + `;
		comment on function %1$s is ''audited''', f)`)
	d.exec(`create function mesh.write(note text) returns text language plpgsql as 'begin return note; end'`)
	d.exec(`select mesh.write('mail', 'order.placed', 'order', '1', '{}', 'key', '{"tenant": "acme"}')`)
	const functions = `select oid::regprocedure::text, concat_ws(E'\n', oid, proowner, proacl, obj_description(oid, 'pg_proc'), pg_get_functiondef(oid))
		from pg_proc where pronamespace = 'mesh'::regnamespace`
	want := d.pairs(functions)

	d.exec(patch.Down)
	d.forEachWriter(reformat)
	d.exec(patch.Up)
	const takenKey = `select mesh.write('mail', 'order.placed', 'order', '1', '{}', 'key', '{"tenant": "globex"}')`
	d.exec(takenKey) // the patch has missed

	d.exec(restate.Up)
	expectSame(t, d.pairs(functions), want)
	if _, err := d.conn.Exec(t.Context(), takenKey); err == nil || !strings.Contains(err.Error(), "another tenant") {
		t.Errorf("a write with another tenant's key: %v", err)
	}
}

func TestRestatingNeedsTheOwnerOnlyIfABodyDiffers(t *testing.T) {
	t.Parallel()
	d := emptyDatabase(t)
	migrator, owner := d.newRole("migrator"), d.newRole("owner")
	asSuperuser := func(expression string) {
		d.exec(`reset role`)
		d.forEachWriter(expression)
		d.exec(`set role ` + migrator)
	}
	d.exec(`set role ` + migrator)
	d.install(lastPatch)
	asSuperuser(`format('alter function %s owner to ` + owner + `', f)`)
	restate := source(t).Migrations[lastPatch]
	d.exec(restate.Up)
	d.exec(restate.Down)

	asSuperuser(reformat)
	if err := d.migrate(); err == nil || !strings.Contains(err.Error(), "role "+owner+" owns") {
		t.Errorf("got %v, want an error that names the owner", err)
	}
}

func TestMigratingDownRestoresTheRestatedFunctions(t *testing.T) {
	t.Parallel()
	d := emptyDatabase(t)
	d.install(releases["0.3"])
	unpatched := d.bodies()
	must(t, d.migrate())
	must(t, outbox.DefaultSchema.MigrateDown(t.Context(), d.conn.Conn(), releases["0.3"], false))
	for name, body := range d.bodies() {
		if !strings.HasPrefix(name, "mesh.flow_") && body != unpatched[name] { // reverting migration 27 keeps its flow_barrier()
			t.Errorf("after migrating down, %s differs from that of release 0.3", name)
		}
	}
}

func TestFailingSinceKeepsAnOperatorsSettingsAndNeedsItsRights(t *testing.T) {
	t.Parallel()
	d := emptyDatabase(t)
	migrator, owner := d.newRole("migrator"), d.newRole("owner")
	d.exec(`set role ` + migrator)
	d.install(releases["0.5"])
	d.exec(`reset role; alter function mesh.follow_failure owner to ` + owner + `; alter function mesh.follow_failure cost 7 set work_mem = '9MB'`)
	const settings = `select proname::text, concat_ws(' ', proowner, prosecdef, procost, proconfig) from pg_proc where oid = 'mesh.follow_failure'::regproc`
	want, bodies := d.pairs(settings), d.bodies()
	for _, c := range []struct{ role, remedy string }{{migrator, "migrate as that role"}, {"none", "grant it select"}} {
		d.exec(`set role ` + c.role)
		if err := d.migrate(); err == nil || !strings.Contains(err.Error(), "role "+owner+" owns") || !strings.Contains(err.Error(), c.remedy) {
			t.Errorf("got %v, want an error that names the owner, and says to %s", err, c.remedy)
		}
	}
	d.exec(`grant select on mesh.outbox_attempt to ` + owner)
	must(t, d.migrate())
	expectSame(t, d.pairs(settings), want)

	must(t, outbox.DefaultSchema.MigrateDown(t.Context(), d.conn.Conn(), releases["0.5"], false))
	expectSame(t, d.pairs(settings), want)
	if name := "mesh.follow_failure()"; d.bodies()[name] != bodies[name] {
		t.Errorf("after migrating down, %s differs from that of release 0.5", name)
	}
}
