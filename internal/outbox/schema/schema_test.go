//go:build full

package schema_test

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/pg/migrationfile"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

// releases has the schema version of each release.
var releases = map[string]int{"0.1": 3, "0.2": 13, "0.3": 24, "0.4": 29, "0.5": 37, "0.6": 43, "0.7": 45, "0.8": 49}

// lastPatch is the last migration that changes a function by patching its text.
const lastPatch = 37

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func source(t *testing.T) migrationfile.Source {
	t.Helper()
	s, err := outbox.DefaultSchema.MigrationSource()
	must(t, err)
	return s
}

type database struct {
	t    *testing.T
	conn *pgxpool.Conn
}

func emptyDatabase(t *testing.T) database {
	t.Helper()
	conn, err := pgtest.Pool(t, nil).Acquire(t.Context())
	must(t, err)
	t.Cleanup(conn.Release)
	return database{t, conn}
}

func (d database) exec(sql string) {
	d.t.Helper()
	_, err := d.conn.Exec(d.t.Context(), outbox.DefaultSchema.SQL(sql))
	must(d.t, err)
}

// install creates the schema of a version.
func (d database) install(version int) {
	d.t.Helper()
	s := source(d.t)
	d.exec(s.Setup)
	for _, m := range s.Migrations[:version] {
		d.exec(m.Up)
	}
}

func (d database) migrate() error { return outbox.Migrate(d.t.Context(), d.conn.Conn()) }

// pairs returns the second column of a query by its first.
func (d database) pairs(query string) map[string]string {
	d.t.Helper()
	rows, err := d.conn.Query(d.t.Context(), query)
	must(d.t, err)
	all := map[string]string{}
	var name, value string
	_, err = pgx.ForEachRow(rows, []any{&name, &value}, func() error {
		all[name] = value
		return nil
	})
	must(d.t, err)
	if len(all) == 0 {
		d.t.Fatalf("no rows: %s", query)
	}
	return all
}

func (d database) describe() map[string]string { return d.pairs(read(d.t, "testdata/describe.sql")) }

func (d database) bodies() map[string]string {
	return d.pairs(`select oid::regprocedure::text, prosrc from pg_proc where pronamespace = 'mesh'::regnamespace`)
}

// expectSame reports the first line that differs in each object.
func expectSame(t *testing.T, got, want map[string]string) {
	t.Helper()
	both := maps.Clone(got)
	maps.Copy(both, want)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if got[name] == want[name] {
			continue
		}
		g := strings.SplitAfter(got[name], "\n")
		w := strings.SplitAfter(want[name], "\n")
		line := 0
		for g[line] == w[line] {
			line++
		}
		t.Errorf("%s:\n got %q\nwant %q", name, g[line], w[line])
	}
}

// One server describes both sides, so the test holds on every version of Postgres.
func TestMigrationsMakeTheSchemaOfTheFiles(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("*.sql")
	must(t, err)
	stated := emptyDatabase(t)
	stated.exec(`create schema mesh; set check_function_bodies = off`) // a function may call one of a later file
	stated.exec(read(t, "tables.sql"))
	for _, file := range files {
		if file != "tables.sql" {
			stated.exec(read(t, file))
		}
	}
	want := stated.describe()

	t.Run("fresh", func(t *testing.T) {
		t.Parallel()
		d := emptyDatabase(t)
		must(t, d.migrate())
		expectSame(t, d.describe(), want)
	})
	for release, version := range releases {
		t.Run("upgraded from "+release, func(t *testing.T) {
			t.Parallel()
			d := emptyDatabase(t)
			d.install(version)
			// Some migrations do more for a table with rows or statistics.
			d.exec(`insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
				values (gen_random_uuid(), 'mail', 'order.placed', 'order', '1', '{}', 'application/json', 't');
				update mesh.outbox set status = 'failed', tracked_status = 'failed', error_message = 'status 503';
				analyze mesh.outbox`)
			must(t, d.migrate())
			expectSame(t, d.describe(), want)
		})
	}
}

func TestNewMigrationsCarryWholeBodies(t *testing.T) {
	t.Parallel()
	d := emptyDatabase(t)
	d.install(lastPatch)
	all := source(t).Migrations
	for _, m := range all[lastPatch:] {
		before := slices.Collect(maps.Values(d.bodies())) // a renamed function keeps its body
		d.exec(m.Up)
		for name, body := range d.bodies() {
			if !slices.Contains(before, body) && !strings.Contains(m.Up, body) {
				t.Errorf("migration %d changes %s: write the whole body into its file", m.Version, name)
			}
		}
	}
	for name, body := range d.bodies() {
		if !slices.ContainsFunc(all, func(m migrationfile.Migration) bool { return strings.Contains(m.Up, body) }) {
			t.Errorf("no migration has the whole body of %s", name)
		}
	}
}

// A program refuses a schema whose migrations have other checksums than its own.
func TestReleasedMigrationsAreUnchanged(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("migrations/*.sql")
	must(t, err)
	released := read(t, "testdata/released.sum")
	newest := slices.Max(slices.Collect(maps.Values(releases)))
	for _, file := range files[:2*newest] {
		line := fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(read(t, file))), filepath.Base(file))
		if !strings.Contains(released, line) {
			t.Errorf("%s differs from testdata/released.sum: restore it, and make the change in a new migration", filepath.Base(file))
		}
	}
}
