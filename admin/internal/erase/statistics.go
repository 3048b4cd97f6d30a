package erase

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// sampledTables selects the tables whose statistics may hold samples of erased content. The migration no_samples turns
// such statistics off, except for columns that a user's view or index depends on.
const sampledTables = `
select c.oid::regclass::text from pg_class c
where c.oid in ('{{schema}}.outbox'::regclass, '{{schema}}.outbox_attempt'::regclass, '{{schema}}.scheduled'::regclass,
		'{{schema}}.topic_event'::regclass, '{{schema}}.topic_scheduled'::regclass, '{{schema}}.flow_kept'::regclass)
	and (exists (select from pg_index i where i.indrelid = c.oid and i.indexprs is not null)
		or exists (select from pg_stats s where s.schemaname = $1 and s.tablename = c.relname and s.attname in ('payload', 'headers', 'error_message')))`

// resample replaces the samples in pg_stats with new ones, taken from the erased rows.
func (x *erasure) resample(ctx context.Context) error {
	rows, err := x.db().Query(ctx, x.Schema.SQL(sampledTables), string(x.Schema))
	if err != nil {
		return fmt.Errorf("admin: read pg_stats: %w", err)
	}
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return fmt.Errorf("admin: read pg_stats: %w", err)
	}
	for _, table := range tables {
		if _, err := x.db().Exec(ctx, "analyze "+table); err != nil {
			return fmt.Errorf("admin: analyze table %s: %w", table, err)
		}
	}
	return nil
}
