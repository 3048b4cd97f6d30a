//go:build full

package schema_test

import (
	"strings"
	"testing"

	"jetmesh/outbox"
)

// The payloads are random, or half random, so they reach the limits of a row both with and without compression.
const insertPayloads = `
insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
select gen_random_uuid(), 'mail', 'order.placed', 'order', i::text, payload, 'application/json', md5(i::text)
from generate_series(1, 100) i, (
	select substr(string_agg(sha256(n::text::bytea) || case when $2 then repeat('a', 32)::bytea else '' end, ''), 1, $1) as payload
	from generate_series(0, $1 / 32) n
) p`

func TestNoSizeOfPayloadGivesEachRowAPage(t *testing.T) {
	t.Parallel()
	d := emptyDatabase(t)
	must(t, d.migrate())
	for size := 100; size <= 64<<10; size += size / 6 {
		for _, compressible := range []bool{false, true} {
			d.exec(`truncate mesh.outbox`)
			_, err := d.conn.Exec(t.Context(), insertPayloads, size, compressible)
			must(t, err)
			var row, moved, stored int
			must(t, d.conn.QueryRow(t.Context(), `
				select pg_relation_size(oid) / 100, pg_relation_size(reltoastrelid) / 100, (select max(pg_column_size(payload)) from mesh.outbox)
				from pg_class where oid = 'mesh.outbox'::regclass`).Scan(&row, &moved, &stored))
			if row > 4096 || row+moved > 4096+stored*11/10 {
				t.Errorf("a payload of %d bytes, stored in %d, takes %d in the table and %d beside it", size, stored, row, moved)
			}
		}
	}
}

func TestDenserRowsRewriteNothingAndKeepAnOperatorsSettings(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ operator, outbox, log string }{
		"defaults": {`select`, "fillfactor=50 toast_tuple_target=1024", "toast_tuple_target=1024"},
		"chosen": {`alter table mesh.outbox set (fillfactor = 90, toast_tuple_target = 4000); alter table mesh.topic_event set (toast_tuple_target = 512)`,
			"fillfactor=90 toast_tuple_target=4000", "toast_tuple_target=512"},
		"reset": {`alter table mesh.outbox reset (fillfactor)`, "toast_tuple_target=1024", "toast_tuple_target=1024"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := emptyDatabase(t)
			d.install(releases["0.5"])
			_, err := d.conn.Exec(t.Context(), insertPayloads, 3000, true)
			must(t, err)
			d.exec(c.operator)
			const rows = `select id::text, concat_ws(' ', pg_relation_filenode(tableoid), ctid, xmin, md5(payload)) from mesh.outbox`
			const settings = `
				select relname::text, array_to_string(array(select o from unnest(reloptions) o where o not like 'autovacuum%' order by o), ' ')
				from pg_class where oid in ('mesh.outbox'::regclass, 'mesh.topic_event'::regclass)`
			stored, before := d.pairs(rows), d.pairs(settings)

			must(t, d.migrate())
			expectSame(t, d.pairs(rows), stored)
			expectSame(t, d.pairs(settings), map[string]string{"outbox": c.outbox, "topic_event": c.log})

			must(t, outbox.DefaultSchema.MigrateDown(t.Context(), d.conn.Conn(), releases["0.5"], false))
			for table, got := range d.pairs(settings) {
				if got != before[table] {
					t.Errorf("after going back, %s has %q, want %q", table, strings.TrimSpace(got), before[table])
				}
			}
		})
	}
}
