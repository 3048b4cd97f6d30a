package doctor

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"
)

// unreadableSQL lists the tables that other checks pass over if the user may not read them.
const unreadableSQL = `
select array(select c.relname::text from pg_class c join pg_namespace n on n.oid = c.relnamespace
	where n.nspname = $1 and has_schema_privilege(n.oid, 'usage') and not has_table_privilege(c.oid, 'select')
		and c.relname in ('flow', 'flow_dropped', 'process_error', 'recurring', 'scheduled', 'topic_event', 'topic_scheduled', 'topic_subscriber')
	order by 1)`

var checkGrants = check{"postgres.grants", func(ctx context.Context, e *examination) ([]Finding, error) {
	var tables []string
	err := e.read(ctx, func(tx pgx.Tx) error { return tx.QueryRow(ctx, unreadableSQL, string(e.Schema)).Scan(&tables) })
	if err != nil || len(tables) == 0 {
		return nil, err
	}
	return []Finding{ok("problems may be missing, because this database user may not read: %s", strings.Join(tables, ", ")).
		level(Warning, "give it what `jetmesh migrate grants` prints").fact("tables", tables).stopsWork()}, nil
}}
