package migration

import (
	"context"
	"fmt"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
)

// createMigrationTables creates the schema and the two tables that record its migrations. schema_addition gets the
// owner and the readers of schema_version, so that doctor, /readyz and relays need no new grant.
const createMigrationTables = `do $$
begin
    if to_regnamespace('{{schema}}') is null then -- even "if not exists" needs CREATE on the database
        create schema if not exists {{schema}};
    end if;
end $$;
create table if not exists {{schema}}.schema_version (
    version    integer primary key,
    name       text not null,
    checksum   text not null,
    applied_at timestamptz not null default now()
);
do $$
declare
    owner  regrole := (select relowner from pg_class where oid = '{{schema}}.schema_version'::regclass);
    reader text;
begin
    if to_regclass('{{schema}}.schema_addition') is null then
        create table {{schema}}.schema_addition (
            version        integer primary key,
            name           text not null,
            checksum       text not null,
            applied_at     timestamptz not null default now(),
            oldest_program integer not null, -- the version that a program must know at least to use this schema
            base           integer not null default 3 references {{schema}}.schema_version on delete cascade
        );
        for reader in
            select distinct case grantee when 0 then 'public' else grantee::regrole::text end
            from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
            where oid = '{{schema}}.schema_version'::regclass and privilege_type = 'SELECT'
        loop
            execute 'grant select on {{schema}}.schema_addition to ' || reader;
        end loop;
        if pg_has_role(owner, 'member') then
            execute 'alter table {{schema}}.schema_addition owner to ' || owner;
        end if;
    end if;
end $$;
`

// insertRecordSQL returns the statement that records the migration as applied.
func (m Migration) insertRecordSQL() string {
	if m.Version <= baseVersion {
		return fmt.Sprintf("insert into {{schema}}.schema_version (version, name, checksum) values (%d, '%s', '%s');\n", m.Version, m.Name, m.Checksum)
	}
	return fmt.Sprintf("insert into {{schema}}.schema_addition (version, name, checksum, oldest_program) values (%d, '%s', '%s', %d);\n", m.Version, m.Name, m.Checksum, m.OldestProgram)
}

// deleteRecordSQL returns the statement that deletes the migration's record.
func (m Migration) deleteRecordSQL() string {
	return fmt.Sprintf(`delete from {{schema}}.schema_addition where version = %d; delete from {{schema}}.schema_version where version = %[1]d`, m.Version)
}

const (
	versionsQuery  = `select version, name, checksum, applied_at, version as oldest_program from {{schema}}.schema_version`
	additionsQuery = versionsQuery + ` union all select version, name, checksum, applied_at, oldest_program from {{schema}}.schema_addition`
)

// applied reads the applied migrations. Table schema_addition may be missing up to baseVersion.
func (mg Migrator) applied(ctx context.Context, conn anydriver.Conn) ([]Migration, error) {
	var versions, additions bool
	err := anydriver.QueryRow(ctx, conn, `select to_regclass($1) is not null, to_regclass($2) is not null`, []any{string(mg.Schema) + ".schema_version", string(mg.Schema) + ".schema_addition"}, &versions, &additions)
	if err != nil {
		return nil, fmt.Errorf("outbox: look for schema %s: %w", string(mg.Schema), err)
	}
	if !versions {
		return nil, nil
	}
	query := versionsQuery
	if additions {
		query = additionsQuery
	}
	var list []Migration
	query = `select version, name, checksum, ` + store.HexTimes("applied_at") + `, oldest_program from (` + query + `) m order by version`
	err = conn.Query(ctx, mg.Schema.SQL(query), nil, func(scan anydriver.Scanner) error {
		var m Migration
		var appliedAt string
		err := scan(&m.Version, &m.Name, &m.Checksum, &appliedAt, &m.OldestProgram)
		if err != nil {
			return err
		}
		m.AppliedAt, err = store.ParseHexTime(appliedAt)
		list = append(list, m)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("outbox: read applied migrations: %w", err)
	}
	return list, nil
}

// status merges the program's migrations with the applied ones. It returns a SchemaError if they do not match.
func (mg Migrator) status(ctx context.Context, conn anydriver.Conn) ([]Migration, error) {
	all, err := mg.readFiles()
	if err != nil {
		return nil, err
	}
	applied, err := mg.applied(ctx, conn)
	if err != nil {
		return nil, err
	}
	known, oldest := len(all), 0
	for i, m := range applied {
		oldest = max(oldest, m.OldestProgram)
		switch {
		case i >= known:
			m.Newer = true
			all = append(all, m)
		case m.Version != all[i].Version || m.Checksum != all[i].Checksum:
			return nil, mg.SchemaError(fmt.Sprintf("migration %d (%s) of schema %s differs from this program's: its checksum is %.12s, not %.12s", m.Version, m.Name, string(mg.Schema), m.Checksum, all[i].Checksum))
		default:
			all[i].AppliedAt = m.AppliedAt
		}
	}
	if oldest > known {
		return nil, mg.SchemaError(fmt.Sprintf("schema %s is at version %d, newer than this program knows (%d): upgrade to a program that knows version %d or newer", string(mg.Schema), all[len(all)-1].Version, known, oldest))
	}
	if err := mg.checkNotRenamed(ctx, conn); err != nil {
		return nil, err
	}
	return all, nil
}

// selectMigratedName finds the name under which a schema was migrated in the body of one of its functions.
// Before migration 50 that function is called fence.
const selectMigratedName = `
select coalesce((select substring(p.prosrc from '(\w+)"?\.meta') from pg_proc p join pg_namespace n on n.oid = p.pronamespace
	where n.nspname = $1::text and p.proname in ('check_lease', 'fence') limit 1), $1::text)`

// checkNotRenamed returns an error if the schema was renamed. Its functions then use the tables of the former name.
func (mg Migrator) checkNotRenamed(ctx context.Context, conn anydriver.Conn) error {
	var migrated string
	if err := anydriver.QueryRow(ctx, conn, selectMigratedName, []any{string(mg.Schema)}, &migrated); err != nil {
		return fmt.Errorf("outbox: read the functions of schema %s: %w", string(mg.Schema), err)
	}
	if migrated != string(mg.Schema) {
		return mg.SchemaError(fmt.Sprintf("schema %s was migrated as %s, and its functions still use that name: run `alter schema %[1]q rename to %[2]q`", string(mg.Schema), migrated))
	}
	return nil
}
