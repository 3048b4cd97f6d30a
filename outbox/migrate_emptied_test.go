//go:build full

package outbox_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// emptyAllTables leaves what a dump of the schema alone has.
const emptyAllTables = `do $$ begin
	execute (select 'truncate ' || string_agg('mesh.' || tablename, ', ') from pg_tables where schemaname = 'mesh');
end $$;`

func TestMigrateCompletesADumpOfTheSchemaAlone(t *testing.T) {
	t.Parallel()
	for _, version := range []int{3, 30, 1000} {
		t.Run(fmt.Sprint("up to version ", version), func(t *testing.T) {
			t.Parallel()
			ctx, conn := t.Context(), connect(t, pgtest.URL(t, meshtest.Migrate))
			describe := func() (text string) {
				err := conn.QueryRow(ctx, `select string_agg(line, E'\n' order by line) from (
					select proname || md5(pg_get_functiondef(oid)) from pg_proc where pronamespace = 'mesh'::regnamespace
					union all select pg_get_triggerdef(oid) from pg_trigger where not tgisinternal
					union all select pg_get_constraintdef(oid) from pg_constraint where connamespace = 'mesh'::regnamespace
					union all select 'mark' from mesh.mark) lines (line)`).Scan(&text)
				if err != nil {
					t.Fatal(err)
				}
				return text + shape(t, conn)
			}
			want := describe()
			if err := outbox.DefaultSchema.MigrateDown(ctx, conn, version, false); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Exec(ctx, emptyAllTables); err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(outbox.Migrate(ctx, conn), outbox.DefaultSchema.ValidateMigrations(ctx, conn)); err != nil {
				t.Fatal(err)
			}
			if got := describe(); got != want {
				t.Errorf("got the schema\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestMigrateLeavesAnUnfinishedRestoreAlone(t *testing.T) {
	t.Parallel()
	for name, sql := range map[string]string{
		"some rows are loaded":  `delete from mesh.schema_version`,
		"the indexes come last": emptyAllTables + `drop index mesh.outbox_seq`,
	} {
		conn := connect(t, pgtest.URL(t, meshtest.Migrate))
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
		if err := outbox.Migrate(t.Context(), conn); err == nil || !strings.Contains(err.Error(), "let the restore") {
			t.Errorf("%s: got %v, want the advice to wait", name, err)
		}
	}
}
