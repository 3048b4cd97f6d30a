package sharedpayload

import (
	"context"

	"jetmesh/internal/pg/readcommitted"
)

// estimateSaving reads about 200 pages of the outbox. A small payload also takes its share of the room that the
// fillfactor leaves free, while a large one leaves its row.
const estimateSaving = `
with outbox_file as (
	select greatest(pg_relation_size(oid) / current_setting('block_size')::int / 200.0, 1) as scale,
		coalesce((select option_value::int from pg_options_to_table(reloptions) where option_name = 'fillfactor'), 100) as fillfactor
	from pg_class where oid = '{{schema}}.outbox'::regclass
)
select coalesce(sum(pg_column_size(o.payload) * case when octet_length(o.payload) < 1600 then 100.0 / fillfactor else 1 end * scale), 0)::bigint
from outbox_file, {{schema}}.outbox o tablesample system ((select 100 / scale from outbox_file))
where o.status = 'dispatched' and o.unowned is not true
	and exists (select from {{schema}}.topic_event e where e.event_type = o.event_type and e.position = o.log_position offset 0)`

// EstimateSaving returns roughly the bytes that the handled copies take for payloads which the log has too.
func EstimateSaving(ctx context.Context, db readcommitted.Querier, s Schema) (bytes int64, err error) {
	err = db.QueryRow(ctx, s.SQL(estimateSaving)).Scan(&bytes)
	return bytes, err
}

const selectUngranted = `
select array(select distinct grantee::regrole::text from pg_class, aclexplode(relacl)
	where oid = '{{schema}}.outbox'::regclass and privilege_type = 'SELECT' and grantee <> 0
		and not has_table_privilege(grantee, '{{schema}}.topic_event', 'select') order by 1)`

// Ungranted lists the Postgres users that may read the outbox, but not the log.
func Ungranted(ctx context.Context, db readcommitted.Querier, s Schema) (users []string, err error) {
	err = db.QueryRow(ctx, s.SQL(selectUngranted)).Scan(&users)
	return users, err
}
