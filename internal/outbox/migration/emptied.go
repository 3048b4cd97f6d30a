package migration

import (
	"context"
	"fmt"

	"jetmesh/internal/pg/anydriver"
)

// selectHasTables includes a function, since the user's own tables may have these names.
const selectHasTables = `select to_regclass('{{schema}}.meta') is not null and to_regclass('{{schema}}.outbox') is not null
	and to_regproc('{{schema}}.home') is not null`

// selectIsEmpty is false if rows are there or on their way. A restore builds the indexes after it has loaded the rows.
const selectIsEmpty = `
select not exists (select from {{schema}}.meta) and not exists (select from {{schema}}.outbox)
	and to_regclass('{{schema}}.outbox_seq') is not null and to_regclass('{{schema}}.saga_trace') is not null
	and not exists (select from pg_subscription_rel where srrelid = '{{schema}}.meta'::regclass)`

// recordEmptySchema handles tables without a record of their migrations, as a dump of the schema alone leaves them. It
// records those up to baseVersion. The later ones are repeatable, so the dump's version need not be known.
func (mg Migrator) recordEmptySchema(ctx context.Context, conn anydriver.Conn, all []Migration) (recorded bool, err error) {
	var hasTables, empty bool
	err = anydriver.QueryRow(ctx, conn, mg.Schema.SQL(selectHasTables), nil, &hasTables)
	if hasTables {
		err = anydriver.QueryRow(ctx, conn, mg.Schema.SQL(selectIsEmpty), nil, &empty)
	}
	switch {
	case err != nil:
		return false, fmt.Errorf("outbox: look for the tables of schema %s: %w", string(mg.Schema), err)
	case !hasTables:
		return false, nil
	case !empty:
		return false, mg.SchemaError(fmt.Sprintf("schema %s has tables, but no record of its migrations: let the restore or replication finish, "+
			"with the rows of schema_version and schema_addition. If you need none of its data, drop the schema and run %s", string(mg.Schema), mg.Command))
	}
	script := "insert into {{schema}}.meta (home) values ({{schema}}.home());\n"
	for _, m := range all[:baseVersion] {
		script += m.insertRecordSQL()
	}
	if _, err := conn.Exec(ctx, mg.Schema.SQL(script)); err != nil {
		return false, fmt.Errorf("outbox: record the migrations of schema %s: %w", string(mg.Schema), err)
	}
	return true, nil
}
