//go:build full

package outbox_test

import (
	"context"
	"errors"
	"fmt"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tooltest"
	"jetmesh/internal/obs/version"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// known is the newest version of this program.
var known = version.Schema

// migration is the path of one that comes n versions later.
func migration(n int, name string) string {
	return fmt.Sprintf("migrations/%04d_%s.sql", known+n, name)
}

// additions are the migrations of a later release.
var additions = map[string]string{
	migration(1, "note.up"): `alter table {{schema}}.outbox add column if not exists note text;
alter table {{schema}}.saga add column if not exists note text;
create table if not exists {{schema}}.note (id bigint primary key);`,
	migration(1, "note.down"): `drop table if exists {{schema}}.note;
alter table {{schema}}.saga drop column if exists note;
alter table {{schema}}.outbox drop column if exists note;`,
	migration(2, "search.up"):   `create index if not exists outbox_note on {{schema}}.outbox (note);`,
	migration(2, "search.down"): `drop index if exists {{schema}}.outbox_note;`,
}

// validate returns the error with which this program refuses the schema.
func validate(t *testing.T, conn *pgx.Conn) error {
	t.Helper()
	err := outbox.DefaultSchema.ValidateMigrations(t.Context(), conn)
	if wrong := (*store.SchemaError)(nil); err != nil && !errors.As(err, &wrong) {
		t.Fatal(err)
	}
	return err
}

func TestProgramWorksOnASchemaWithLaterAdditions(t *testing.T) {
	pool := pgtest.Pool(t, nil)
	conn := connect(t, pool.Config().ConnString())
	older := outbox.AddMigrations(t, additions)
	fixture.Migrate(t, conn)
	if err := validate(t, conn); err != nil {
		t.Fatal(err)
	}
	newest := shape(t, conn)

	older()
	fixture.Migrate(t, conn)
	if err := validate(t, conn); err != nil {
		t.Error(err)
	}
	all, err := outbox.DefaultSchema.MigrationStatus(t.Context(), conn)
	if err != nil || len(all) != known+2 || all[known-1].Newer || !all[known].Newer || all[known+1].Name != "search" || all[known+1].AppliedAt.IsZero() || all[known+1].OldestProgram != 3 {
		t.Errorf("status %+v, error %v; want the known migrations and two newer ones, the last being search, applied, with oldest program 3", all, err)
	}
	for _, to := range []int{0, known + 1} {
		if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn, to, true); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("migration %d (search) of schema mesh is newer", known+2)) {
			t.Errorf("down to %d: %v", to, err)
		}
	}
	if got := shape(t, conn); got != newest {
		t.Errorf("a program that lacks the additions changed\n%s\nto\n%s", newest, got)
	}

	_, nc := natstest.Start(t)
	env := meshtest.On(t, pool, nc)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
}

func TestProgramOlderThanTheSchemaAllowsIsRefused(t *testing.T) {
	narrowing := map[string]string{
		migration(3, "narrow.up"):   fmt.Sprintf("-- oldest program: %d\n", known+2) + "alter table {{schema}}.saga drop column if exists cause;",
		migration(3, "narrow.down"): "alter table {{schema}}.saga add column if not exists cause text;",
	}
	for path, text := range additions {
		narrowing[path] = text
	}
	conn, bySQL := connect(t, pgtest.URL(t, nil)), connect(t, pgtest.URL(t, nil))
	outbox.AddMigrations(t, narrowing)
	fixture.Migrate(t, conn)
	sql, err := outbox.DefaultSchema.MigrationSQL(0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := bySQL.Exec(t.Context(), sql); err != nil {
		t.Fatal(err)
	}
	for _, conn := range []*pgx.Conn{conn, bySQL} {
		outbox.AddMigrations(t, additions)
		if err := validate(t, conn); err != nil {
			t.Error(err)
		}
		outbox.AddMigrations(t, nil)
		if err := validate(t, conn); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("at version %d, newer than this program knows (%d)", known+3, known)) || !strings.Contains(err.Error(), fmt.Sprintf("version %d or newer", known+2)) {
			t.Errorf("a program that knows version %d: %v", known, err)
		}
		outbox.AddMigrations(t, narrowing)
		if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn, known+2, false); err != nil {
			t.Fatal(err)
		}
		outbox.AddMigrations(t, nil)
		if err := validate(t, conn); err != nil {
			t.Error(err)
		}
	}
}

// A standby has checked the schema when it began to wait.
func TestStandbyRefusesASchemaThatWasMigratedWhileItWaited(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	exec(t, env, `update mesh.meta set lease_holder = 'other', lease_until = now() + interval '50 minutes'`)
	env.Tuning.Lease = time.Hour
	var log logtest.Log
	standby, err := outbox.NewRelay(env.Pool, env.NewMesh(), outbox.RelayConfig{Logger: zerolog.New(&log)})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- standby.Run(t.Context()) }()
	meshtest.Await(t, "the standby to wait", func() bool { return log.Has("waiting to take over") })

	exec(t, env, `insert into mesh.schema_addition (version, name, checksum, oldest_program) values (1000, 'later', 'x', 1000)`)
	exec(t, env, `update mesh.meta set lease_holder = null, lease_until = null`)
	meshtest.Await(t, "the standby to work or to end", func() bool { return len(ended) > 0 || standby.Stats().Active })
	if len(ended) == 0 || !errors.As(<-ended, new(*store.SchemaError)) {
		t.Error("the standby has not refused the schema")
	}
}

func TestUpgradeIsRefusedOnlyWhileARelayRenewsItsLease(t *testing.T) {
	t.Parallel()
	const before = 49
	tooltest.NeedPostgres(t, postgres.FindBinaries)
	binaries, err := postgres.FindBinaries()
	if err != nil {
		t.Fatal(err)
	}
	script, err := outbox.DefaultSchema.MigrationSQL(before)
	if err != nil {
		t.Fatal(err)
	}
	migrate := func(conn *pgx.Conn) error { return outbox.Migrate(t.Context(), conn) }
	runScript := func(conn *pgx.Conn) error {
		_, err := conn.Exec(t.Context(), script)
		return err
	}
	runPsql := func(conn *pgx.Conn) error { // each statement commits alone, and an error stops nothing
		psql := osexec.CommandContext(t.Context(), filepath.Join(binaries, "psql"), "--quiet", "--no-psqlrc", conn.Config().ConnString())
		psql.Stdin = strings.NewReader(script)
		out, err := psql.CombinedOutput()
		if strings.Contains(string(out), "ERROR") {
			return errors.New(string(out))
		}
		return err
	}
	for name, c := range map[string]struct {
		lease     string
		upgrade   func(*pgx.Conn) error
		isRenewed bool
	}{
		"running":                {`now() + interval '5 s'`, migrate, true},
		"running, another tool":  {`now() + interval '5 s'`, runScript, true},
		"running, psql":          {`now() + interval '5 s'`, runPsql, true},
		"stopped, psql":          {`null`, runPsql, false},
		"just killed":            {`now() + interval '5 s'`, migrate, false},
		"stopped, another tool":  {`null`, runScript, false},
		"the clock was set back": {`now() + interval '1 day'`, runScript, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
			conn := connect(t, env.Pool.Config().ConnString())
			if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn, before, false); err != nil {
				t.Fatal(err)
			}
			renew := `update mesh.meta set lease_holder = 'relay-1', lease_until = ` + c.lease
			exec(t, env, renew)
			if c.isRenewed {
				env.Run("renewals", func(ctx context.Context) error {
					for range retry.Every(ctx, 100*time.Millisecond) {
						_, _ = env.Pool.Exec(ctx, renew) // fails only at the end
					}
					return nil
				})
			}
			err := c.upgrade(conn)
			if c.isRenewed != (err != nil) || err != nil && !strings.Contains(err.Error(), "relay relay-1 still works on schema") {
				t.Errorf("got %v", err)
			}
			if isUpgraded := validate(t, conn) == nil; isUpgraded == c.isRenewed {
				t.Errorf("the schema is upgraded: %v", isUpgraded)
			}
		})
	}
}

func TestMigrationsThatStateNoOldestProgramOfTheirs(t *testing.T) {
	conn := connect(t, pgtest.URL(t, nil))
	for _, stated := range []string{" 2", fmt.Sprintf(" %d", known+2), " three", ""} {
		outbox.AddMigrations(t, map[string]string{migration(1, "x.up"): "-- oldest program:" + stated + "\nselect 1;", migration(1, "x.down"): "select 1;"})
		if err := outbox.Migrate(t.Context(), conn); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("_x.up.sql: the oldest program must be a version from 3 to %d, not%s", known+1, stated)) {
			t.Errorf("oldest program %q: %v; want an error that names the valid range", stated, err)
		}
	}
}

// Whoever could read which migrations are applied can do so still, on a schema of release 0.1 and after it is migrated.
func TestReadersOfTheFirstReleasesSchemaNeedNoNewGrant(t *testing.T) {
	t.Parallel()
	owner := connect(t, pgtest.URL(t, meshtest.Migrate))
	exec := func(sql string) {
		t.Helper()
		if _, err := owner.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	role := `"Reader of ` + owner.Config().Database + `"`
	exec(`drop table mesh.schema_addition`) // as release 0.1 left it
	exec(`create role ` + role)
	t.Cleanup(func() {
		if _, err := owner.Exec(context.Background(), `reset role; drop owned by `+role+`; drop role `+role); err != nil {
			t.Error(err)
		}
	})
	exec(`grant usage on schema mesh to ` + role + `; grant select on all tables in schema mesh to ` + role)
	read := func() error {
		t.Helper()
		exec(`set role ` + role)
		defer exec(`reset role`)
		return validate(t, owner)
	}
	if err := read(); err == nil || !strings.Contains(err.Error(), "migration 4 (failure) is not applied") {
		t.Errorf("a schema of release 0.1: %v", err)
	}
	fixture.Migrate(t, owner)
	if err := read(); err != nil {
		t.Error(err)
	}
	exec(`set role ` + role + `; select from mesh.failure; reset role`)
}
