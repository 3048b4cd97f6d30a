package doctor

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
)

// selectInvalidIndexes includes the indexes of TOAST tables, which `reindex table` rebuilds too. It leaves out tables
// on which a build is running. Postgres hides the table of another user's build, but not its locks.
const selectInvalidIndexes = `
select c.relname::text, format('%I.%I', cn.nspname, c.relname)
from pg_class t
join pg_namespace n on n.oid = t.relnamespace
join pg_index i on i.indrelid in (t.oid, t.reltoastrelid)
join pg_class c on c.oid = i.indexrelid
join pg_namespace cn on cn.oid = c.relnamespace
where n.nspname = $1 and t.relkind = 'r' and not i.indisvalid and not exists (
	select from pg_stat_progress_create_index p join pg_locks l on l.pid = p.pid
	where p.datname = current_database() and l.relation in (t.oid, t.reltoastrelid) and l.mode = 'ShareUpdateExclusiveLock' and l.granted)
order by cn.nspname = 'pg_toast', c.relname`

// checkInvalidIndexes names the invalid indexes that no migration would rebuild. checkIndexes names the others.
var checkInvalidIndexes = check{"schema.invalid_indexes", func(ctx context.Context, e *examination) ([]Finding, error) {
	var names []string
	err := e.read(ctx, func(tx pgx.Tx) error {
		rebuilt, err := operator.Schema(e.Schema).MissingIndexes(ctx, tx)
		if err != nil {
			return err
		}
		rows, _ := tx.Query(ctx, selectInvalidIndexes, string(e.Schema)) // ForEachRow returns the error
		var name, qualified string
		_, err = pgx.ForEachRow(rows, []any{&name, &qualified}, func() error {
			if !slices.Contains(rebuilt, name) {
				names = append(names, qualified)
			}
			return nil
		})
		return err
	})
	if err != nil || len(names) == 0 {
		return nil, err
	}
	remedy := "run `drop index concurrently NAME` for each whose name has _ccnew or _ccold, and `reindex index concurrently NAME` for any other"
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "pg_toast.") }) {
		remedy += "; those in pg_toast need a superuser"
	}
	return []Finding{ok("an interrupted build has left %s, which no query uses: %s", quantity.Phrase(len(names), "invalid index", "invalid indexes"), strings.Join(names, ", ")).
		level(Warning, "%s", remedy).fact("invalid", names)}, nil
}}
