package migrationfile

import (
	"fmt"
	"slices"
	"strings"

	"jetmesh/internal/pg/tablelock"
)

// A Source is the SQL of one schema's migrations.
type Source struct {
	Schema     string      // a valid schema name
	Setup      string      // creates the schema and the tables that record its migrations
	Migrations []Migration // from version 1 on, without gaps
	Indexes    []Index
}

// A Migration is one version of the schema. Up and Down include its record.
type Migration struct {
	Version        int
	Name, Up, Down string
}

// An Index is built after the migrations.
type Index struct {
	Name, On string // On is the table and its columns
	Since    int    // programs of this version and later have built the index
}

// A step is one migration of the tool.
type step struct {
	version       int // the schema's version after the step
	name          string
	up, down      string
	noTransaction bool
	// prepare is a statement to run before up. Only goose can run two statements outside a transaction.
	prepare string
}

// steps returns the steps that lead from a version to the newest.
func (s Source) steps(above int) []step {
	newest := len(s.Migrations)
	if above == 0 {
		return []step{s.install()}
	}
	var steps []step
	for _, m := range s.Migrations[above:] {
		up := skipIf(m.Version) +
			refuseIf(fmt.Sprintf("applied < %d", m.Version-1), fmt.Sprintf(
				"schema %s is at version %%, but this file needs %d: run %s", s.Schema, m.Version-1, s.command("up"))) +
			tablelock.Retry(execute(tablelock.Take(m.Up))+execute(m.Up))
		steps = append(steps, step{version: m.Version, name: m.Name, up: s.locked(up), down: s.revert(m)})
	}
	for _, i := range s.Indexes {
		if above < i.Since {
			steps = append(steps, s.index(i, newest))
		}
	}
	return steps
}

// install returns the step that creates the schema. Its tables are empty, so one transaction blocks nobody.
func (s Source) install() step {
	newest := len(s.Migrations)
	up := skipIf(newest) + refuseIf("applied > 0", fmt.Sprintf(
		"schema %s is at version %%, but this file creates a new one: run %s first", s.Schema, s.command("up")))
	for _, m := range s.Migrations {
		up += fmt.Sprintf("    -- %04d %s\n", m.Version, m.Name) + execute(m.Up)
	}
	for _, i := range s.Indexes {
		up += fmt.Sprintf("    create index if not exists %s on %s;\n", i.Name, i.On)
	}
	return step{version: newest, name: "install", up: s.locked(up), down: s.revert(s.Migrations...)}
}

const dropInvalidIndex = `do $$
begin
    if exists (select from pg_index where indexrelid = to_regclass('%[1]s') and not indisvalid) then
        -- An interrupted build has left the index.
%[2]s    end if;
end $$;
`

func (s Source) index(i Index, version int) step {
	name := s.qualify(i.Name)
	drop := "drop index " + name
	return step{
		version: version, name: "index_" + i.Name, noTransaction: true,
		prepare: fmt.Sprintf(dropInvalidIndex, name, tablelock.Retry(execute(tablelock.Take(drop))+execute(drop))),
		up: fmt.Sprintf("-- After an interrupted build, %s repairs the index.\n", s.command("up")) +
			fmt.Sprintf("create index concurrently if not exists %s on %s;\n", i.Name, i.On),
		down: fmt.Sprintf("drop index concurrently if exists %s;\n", name),
	}
}

// unfinished names, by version, the work that reverting the version would delete. outbox.MigrateDown refuses the same.
var unfinished = map[int]struct{ table, condition, what string }{
	1:  {"outbox", "status in ('pending', 'dispatching', 'failed')", "unsettled events"},
	3:  {"saga", "outcome in ('running', 'aborting', 'dead')", "unfinished sagas"},
	24: {"flow", "state in ('running', 'undoing', 'dead')", "unfinished flows"},
}

// revert returns the SQL that reverts consecutive migrations, newest first.
func (s Source) revert(migrations ...Migration) string {
	target, newest := migrations[0].Version-1, migrations[len(migrations)-1].Version
	checks := refuseIf(fmt.Sprintf("applied > %d", newest), fmt.Sprintf(
		"schema %s is at version %%, newer than this file: run %s", s.Schema, s.command(fmt.Sprint("down --to ", newest))))
	checks += returnIf(fmt.Sprintf("applied <= %d", target))
	var sql string
	for _, m := range slices.Backward(migrations) {
		sql += fmt.Sprintf("    if applied >= %d then -- %s\n", m.Version, m.Name)
		if u, ok := unfinished[m.Version]; ok {
			sql += refuseIf(fmt.Sprintf("exists (select from %s where %s)", s.qualify(u.table), u.condition), fmt.Sprintf(
				"schema %s (version %%) holds %s, which migrating down would delete: let them finish, or run %s",
				s.Schema, u.what, s.command(fmt.Sprintf("down --to %d --force", target))))
		}
		sql += execute(m.Down) + "    end if;\n"
	}
	return s.locked(checks + tablelock.Retry(execute(tablelock.Take(sql))+sql))
}

// lockedSQL has the settings and the lock of outbox.Migrate. The settings end with the transaction.
const lockedSQL = `set transaction isolation level read committed;
set local statement_timeout = 0;
set local lock_timeout = 0;
set local idle_in_transaction_session_timeout = '1min';
set local standard_conforming_strings = on;
select pg_advisory_xact_lock(hashtextextended('jetmesh.migrate.%s', 0));
do $jetmesh$
declare
    applied integer;
begin
%s    applied := greatest(0, (select max(version) from %s), (select max(version) from %s));
%send $jetmesh$;
`

// locked returns the SQL that runs PL/pgSQL statements while no other process migrates the schema. The statements find
// the schema's version in the variable applied.
func (s Source) locked(statements string) string {
	return fmt.Sprintf(lockedSQL, s.Schema, execute(s.Setup), s.qualify("schema_version"), s.qualify("schema_addition"), statements)
}

func skipIf(version int) string { return returnIf(fmt.Sprintf("applied >= %d", version)) }

func returnIf(condition string) string {
	return "    if " + condition + " then\n        return;\n    end if;\n"
}

// refuseIf returns a statement that fails with a message, in which % is the schema's version.
func refuseIf(condition, message string) string {
	return fmt.Sprintf("    if %s then\n        raise exception 'jetmesh: %s', applied;\n    end if;\n", condition, message)
}

// execute wraps SQL for PL/pgSQL. The SQL is not indented, because that would change the bodies of its functions.
func execute(sql string) string {
	return "    execute $migration$\n" + strings.TrimSpace(sql) + "\n$migration$;\n"
}

func (s Source) qualify(name string) string { return `"` + s.Schema + `".` + name }

func (s Source) command(args string) string {
	return fmt.Sprintf("`jetmesh migrate %s --schema %s`", args, s.Schema)
}
